// The errors for access changes that the state machine has rejected.

import { assertNever } from '../../base/assert.js';
import { KvorumError } from '../../base/errors.js';
import { accessLimits, unpackRejection, type AccessChange } from '../../kv/access/model.js';
import type { ChangeAccessOperation } from '../../kv/commands.js';

/** `count` comes from the command's result. It encodes the reason and the position of the rejected change. */
export function accessChangeError({ changes }: ChangeAccessOperation, count: number): KvorumError {
  const { rejection, position } = unpackRejection(count);
  const change = changes[position];
  const name = describeChangeTarget(change);
  const { usersMax, rolesMax, tokensMax, tableBytesMax } = accessLimits;
  switch (rejection) {
    case 'unknownUser':
      return invalidError(`the user "${name}" does not exist`);
    case 'unknownRole':
      return change?.kind === 'putUser'
        ? invalidError(
            `a role of the user "${name}" does not exist (${change.roles.join(', ').slice(0, 400)}); create it first`,
          )
        : invalidError(`the role "${name}" does not exist`);
    case 'unknownToken':
      return invalidError(`the ${change?.kind === 'logout' ? 'login ' : ''}token ${name} does not exist`);
    case 'tokenExists':
      return invalidError('a token with the same id exists; create the token again');
    case 'lastRoot':
      return invalidError(
        'the last root user cannot be removed or lose the role while access control is on; give "root" to another user first',
      );
    case 'senderNotRoot':
      return new KvorumError(
        'DENIED',
        'only a root user can enable access control; create a user with the role "root" and connect as that user',
      );
    case 'tooManyUsers':
      return tooLargeError(`${usersMax} users`);
    case 'tooManyRoles':
      return tooLargeError(`${rolesMax} roles`);
    case 'tooManyTokens':
      return tooLargeError(`${tokensMax} tokens`);
    case 'tableFull':
      return tooLargeError(`${tableBytesMax} bytes of users and roles`);
    case undefined:
      return invalidError('the access change was rejected');
    default:
      return assertNever(rejection);
  }
}

function describeChangeTarget(change: AccessChange | undefined): string {
  if (change === undefined) return '';
  if (change.kind === 'createToken') return change.token.user;
  return 'name' in change ? change.name : 'id' in change ? change.id : '';
}

function invalidError(what: string): KvorumError {
  return new KvorumError('INVALID_ARGUMENT', `${what}; nothing was changed`);
}

function tooLargeError(limit: string): KvorumError {
  return new KvorumError('TOO_LARGE', `the cluster has reached its limit of ${limit}; remove some first`);
}
