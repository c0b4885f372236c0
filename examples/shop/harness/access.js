// Turns access control on, with one user per service that has only the rights that the service needs.

import { connect } from 'kvorum';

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

/** Returns a token for each service, and one for the root user `admin`. */
export async function enableAccess(options) {
  const roles = Object.entries(extraGrants).map(([name, extra]) => ({
    name,
    grants: [readWrite(`${name}/`), readWrite(`services/${name}/`), ...extra],
  }));
  const users = [{ name: 'admin', roles: ['root'] }, ...roles.map(({ name }) => ({ name, roles: [name] }))];

  const anonymous = await connect(options);
  await anonymous.access.replace({ users, roles });
  const tokens = {};
  for (const { name } of users) tokens[name] = (await anonymous.access.createToken(name)).token;
  await anonymous.close();

  const admin = await connect({ ...options, token: tokens.admin });
  await admin.access.enable();
  await admin.close();
  return tokens;
}
