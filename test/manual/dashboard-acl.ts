import assert from 'node:assert/strict';

/**
 * Sends the requests of the Dashboard's ACL page to its server, which repeats each one at every
 * replica and shows only what all of them return.
 */
export async function checkAclRequests(base: URL): Promise<void> {
  const clusterName = 'DefaultCluster';
  const call = async (method: string, path: string, values: object = {}): Promise<string> => {
    const all = { clusterName, ...values };
    const isPost = method === 'POST';
    const query = isPost ? '' : `?${new URLSearchParams(all).toString()}`;
    const response = await fetch(new URL(path + query, base), {
      method,
      headers: { 'content-type': 'application/json' },
      body: isPost ? JSON.stringify(all) : null,
    });
    const text = await response.text();
    assert.equal((JSON.parse(text) as { status: number }).status, 0, `${path}: ${text}`);
    return text;
  };
  const username = 'web';
  const subject = 'User:web';
  const userInfo = { username, password: 'dummy-secret', userType: 'Normal', userStatus: 'enable' };
  const aclWith = (...actions: string[]): object => {
    const entry = {
      resource: ['Topic:shop', 'Group:shop'],
      actions,
      sourceIps: [],
      decision: 'Allow',
    };
    return { subject, policies: [{ policyType: 'Custom', entries: [entry] }] };
  };
  assert.doesNotMatch(await call('GET', 'users.query'), /"web"/);
  await call('POST', 'createUser.do', { userInfo });
  const disabled = { ...userInfo, password: '******', userStatus: 'disable' };
  await call('POST', 'updateUser.do', { userInfo: disabled });
  assert.match(await call('GET', 'users.query'), /"web","password":"\*+".{1,40}"disable"/);
  await call('POST', 'createAcl.do', aclWith('Pub'));
  await call('POST', 'updateAcl.do', aclWith('Pub', 'Sub'));
  await call('DELETE', 'deleteAcl.do', { subject, resource: 'Group:shop' });
  const acls = await call('GET', 'acls.query');
  assert.match(acls, /User:web.*Topic:shop.*"Pub","Sub"/);
  assert.doesNotMatch(acls, /Group:shop/);
  await call('DELETE', 'deleteUser.do', { username });
  assert.doesNotMatch(
    (await call('GET', 'users.query')) + (await call('GET', 'acls.query')),
    /web/,
  );
}
