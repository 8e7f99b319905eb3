/** The windows of RocketMQ's statistics of topics and groups. */
export const MINUTE = { spanMs: 60_000, stepMs: 10_000 };
export const HOUR = { spanMs: 3_600_000, stepMs: 600_000 };
export const DAY = { spanMs: 86_400_000, stepMs: 3_600_000 };
export const STATISTICS_WINDOWS = [MINUTE, HOUR, DAY];
