import { clientMessageOf, type MqError } from './errors.js';
import { LogRateLimiter } from './log-rate-limiter.js';
import { type Logger } from './logger.js';

const logLimiter = new LogRateLimiter(10_000);

/** Logs the message of a failed request if the client gets another one, at a limited rate. */
export function logWithheldMessage(logger: Logger, method: string, error: MqError): void {
  if (clientMessageOf(error) === error.message) return;
  const suppressed = logLimiter.pass(performance.now());
  if (suppressed !== null)
    logger.warn({ method, error: error.message, suppressed }, 'request failed');
}
