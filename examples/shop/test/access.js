// Turns access control on, with one user per service that has only the rights that the service needs.

const read = (prefix) => ({ prefix, read: true });
const readWrite = (prefix) => ({ prefix, read: true, write: true });
/** A handler reads another service's events, and writes only its own progress. */
const handler = (log, name) => [read(log), readWrite(`${log}c/${name}/`)];

/** What each service needs besides its own keys and its registration. */
const extraGrants = {
  user: handler('order/events/', 'receipts'),
  order: [read('services/')],
  inventory: [],
  payment: handler('user/events/', 'accounts'),
};

/** Returns a token for each service. `kv` has the certificate of the user `me`, like `kvorum chaos` itself. */
export async function enableAccess(kv) {
  const roles = Object.entries(extraGrants).map(([name, extra]) => ({
    name,
    grants: [readWrite(`${name}/`), readWrite(`services/${name}/`), ...extra],
  }));
  roles.push({ name: 'reviewer', grants: [read('order/approvals/'), readWrite('order/checkouts/')] });
  const users = [{ name: 'me', roles: ['root'] }, ...roles.map(({ name }) => ({ name, roles: [name] }))];

  await kv.access.replace({ users, roles });
  const tokens = {};
  for (const { name } of roles) tokens[name] = (await kv.access.createToken(name)).token;
  await kv.access.enable();
  return tokens;
}
