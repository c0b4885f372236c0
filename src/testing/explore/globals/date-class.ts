// The `Date` of a search. Only another class can give `new Date()` the virtual time, so `date.constructor` can equal
// either that one or the class that a library has stored before the search. Each run chooses.

/** What `date.constructor` equals. `neither` serves to tell the libraries that need the other two apart. */
export type DateConstructorChoice = 'global' | 'stored' | 'neither';

let classByChoice: Readonly<Record<DateConstructorChoice, DateConstructor>> | undefined;

/** A proxy creates real dates, so `instanceof` holds for dates from before, during and after the search. */
export function createVirtualDate(realDate: DateConstructor): DateConstructor {
  const handler: ProxyHandler<DateConstructor> = {
    apply: (target) => new target(target.now()).toString(),
    construct: (target, parameters, newTarget) =>
      Reflect.construct(target, parameters.length === 0 ? [target.now()] : parameters, newTarget) as object,
  };
  classByChoice = { global: new Proxy(realDate, handler), stored: realDate, neither: new Proxy(realDate, handler) };
  return classByChoice.global;
}

export function chooseDateConstructor(choice: DateConstructorChoice): void {
  const chosen = classByChoice?.[choice];
  if (chosen !== undefined && chosen.prototype.constructor !== chosen) chosen.prototype.constructor = chosen;
}
