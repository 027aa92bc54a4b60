/** Moves `Date` forward. The limiter, its Durable Objects and the application all read this one global. */

interface DateShift {
  readonly original: DateConstructor;
  readonly shifted: DateConstructor;
  offsetMs: number;
}

/** There are several if fake timers have replaced `Date` in between. */
const shifts: DateShift[] = [];

function installShift(): DateShift {
  const original = Date;
  const now = (): number => original.now() + shift.offsetMs;
  function ShiftedDate(...args: unknown[]): Date | string {
    if (new.target === undefined) {
      return new original(now()).toString();
    }
    return Reflect.construct(original, args.length === 0 ? [now()] : args, new.target);
  }
  const shifted = Object.assign(ShiftedDate, { now, prototype: original.prototype });
  const shift: DateShift = { original, shifted: Object.setPrototypeOf(shifted, original), offsetMs: 0 };
  shifts.push(shift);
  globalThis.Date = shift.shifted;
  return shift;
}

export function shiftDate(ms: number): void {
  (shifts.find(({ shifted }) => shifted === Date) ?? installShift()).offsetMs += ms;
}

/** Undoes one `shiftDate`. */
export function unshiftDate(ms: number): void {
  shiftDate(-ms);
  if (shifts.every(({ offsetMs }) => offsetMs === 0)) {
    restoreDate();
  }
}

export function restoreDate(): void {
  for (const shift of shifts.splice(0).reverse()) {
    // Fake timers may still hold this `Date`, and put it back later.
    shift.offsetMs = 0;
    if (Date === shift.shifted) {
      globalThis.Date = shift.original;
    }
  }
}
