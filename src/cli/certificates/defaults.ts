// Defaults and commands of `kvorum cert` that the help and other commands show. They have their own file because
// the implementation is loaded only when a command runs.

/** `cert renew` without names renews certificates that expire within this many days. */
export const renewWithinDays = 60;

/** `cert show` warns about certificates that expire within this many days. */
export const warnWithinDays = 30;

/** The command that messages suggest once a CA has expired, when it is too late for a rotation. */
export const newCaCommand = 'kvorum cert init <cluster> --folder <new directory>';
