/**
 * The percentile at `share` (0.99 for p99, 1 for the maximum), interpolated between the two nearest
 * ranks. NaN if there are no values.
 */
export function percentile(values: ArrayLike<number>, share: number): number {
  const sorted = Float64Array.from(values).sort();
  const rank = share * (sorted.length - 1);
  const low = sorted[Math.floor(rank)] ?? NaN;
  const high = sorted[Math.ceil(rank)] ?? NaN;
  return low === high ? low : low + (high - low) * (rank % 1);
}

export function median(values: ArrayLike<number>): number {
  return percentile(values, 0.5);
}
