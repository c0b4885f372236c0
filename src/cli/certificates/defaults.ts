// Defaults that the help of `kvorum cert` shows. They have their own file because the implementation is
// loaded only when a command runs.

/** `cert renew` without names renews certificates that expire within this many days. */
export const renewWithinDays = 60;

/** `cert show` warns about certificates that expire within this many days. */
export const warnWithinDays = 30;
