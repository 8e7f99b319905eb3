/**
 * The response to `raftmq consumer stack`. JavaScript has no stacks for suspended functions, so
 * this lists the running listeners and open resources. A blocked event loop cannot respond at all.
 * @param activity lines that describe the client's own work
 */
export function stackText(clientId: string, activity: readonly string[]): string {
  const open = new Map<string, number>();
  for (const kind of process.getActiveResourcesInfo()) open.set(kind, (open.get(kind) ?? 0) + 1);
  const resources = [...open].map(([kind, count]) => `${count} ${kind}`).join(', ');
  return [
    `client ${clientId}, process ${process.pid}, Node.js ${process.version}, up for ${Math.round(process.uptime())} s`,
    ...activity,
    `open resources: ${resources}`,
  ].join('\n');
}
