// The maximum number of voting members in a cluster.

export const membersMax = 7;
