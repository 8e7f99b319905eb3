/*
 * The limits that the checks of the release and weekly tiers enforce. No flag changes one. The table in
 * docs/internals/measurements.md explains each, and `test/architecture/jobs.test.ts` compares it
 * with these values.
 *
 * If the product misses a budget, fix the product, or remove the budget here and from the docs.
 */
export const BUDGETS = {
  turnCpuMsMax: 100,
  regressionCpuRatioMax: 1.2,
  mixedReadPercentMin: 90,
  mixedGrpcReadRatioMin: 0.8,
  mixedRateRatioMin: 0.5,
  mixedWaitRatioMax: 2,
  grpcAccessControlCpuPercentMax: 10,
  remotingAccessControlCpuPercentMax: 20,
  scrubCpuPercentMax: 5,
  witnessCpuRatioMax: 0.85,
  witnessDiskRatioMax: 0.7,
  witnessMemoryMbMax: 80,
  logRepairTransferPercentMax: 1,
  brokerMemoryMibMax: 475,
  brokerMemoryGrowthPercentMax: 10,
  churnRoundBytesMax: 256,
  churnRecordBytesMax: 4_096,
  consoleMemoryMbMax: 200,
  fuzzingHeapGrowthMibMax: 24,
  manyClientsSendMsMax: 1_000,
  manyClientsJoinMsMax: 3_000,
  manyClientsJoinMsPerConsumerMax: 2,
  faultPauseMsMax: 5_000,
  operationPauseMsMax: 3_000,
  overloadRatePercentMin: 40,
  afterOverloadRatePercentMin: 80,
  smallMemoryRefusalSecondsMax: 5,
  kubernetesLeaderlessMsMax: 3_000,
  stableAddressPausePercentMax: 10,
} as const;
