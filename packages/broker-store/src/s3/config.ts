import { flag, MqError } from '@raftmq/base';

/** An empty string leaves the value to the AWS client's own configuration. */
export interface S3Options {
  readonly endpoint: string;
  readonly region: string;
  readonly pathStyle: boolean;
}

export function isS3Endpoint(text: string): boolean {
  return text === '' || (/^https?:\/\//.test(text) && URL.canParse(text));
}

/**
 * Reads the variables that `raftmq backup` also reads.
 * @throws MqError CONFIG_INVALID
 */
export function s3OptionsFromEnvironment(): S3Options {
  const { RAFTMQ_S3_ENDPOINT: endpoint = '', RAFTMQ_S3_REGION: region = '' } = process.env;
  if (!isS3Endpoint(endpoint))
    throw new MqError(
      'CONFIG_INVALID',
      'RAFTMQ_S3_ENDPOINT must be a URL, such as https://s3.example.com:9000',
    );
  try {
    const text = process.env['RAFTMQ_S3_PATH_STYLE'] || 'false';
    return { endpoint, region, pathStyle: flag({ default: false, doc: '' }).parse(text) };
  } catch (error) {
    throw new MqError('CONFIG_INVALID', `RAFTMQ_S3_PATH_STYLE ${(error as Error).message}`);
  }
}
