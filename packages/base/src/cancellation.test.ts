import { expect, test } from '@jest/globals';
import { Cancellation } from './cancellation.js';

test('those who listen at the moment hear of a cancellation, once and in order', () => {
  const cancellation = new Cancellation();
  const heard: string[] = [];
  const left = () => void heard.push('left');
  cancellation.addEventListener('abort', () => heard.push(`aborted: ${cancellation.aborted}`));
  cancellation.addEventListener('abort', left);
  cancellation.addEventListener('abort', { handleEvent: () => heard.push('object') });
  cancellation.removeEventListener('abort', left);
  expect(cancellation.aborted).toBe(false);
  cancellation.abort();
  cancellation.addEventListener('abort', () => heard.push('late'));
  cancellation.abort();
  expect(heard).toEqual(['aborted: true', 'object']);
});
