/**
 * Finds changes of exported types that stop a program for an earlier release from compiling.
 *
 * The compiler resolves both versions in one program. Assigning one version to the other would not be enough: that
 * misses a removed optional field and a narrowed parameter of a method, and it rejects two copies of one class or brand.
 * The package's own types are therefore compared member by member, and the compiler judges all others. A type
 * parameter stands for its constraint.
 */
import ts from "typescript-api";

/** A program reads a value that it receives. It builds one that it passes, such as options or a stub's result. */
type Use = "read" | "build";
type Breaks = readonly string[];

/** The declaration files of one entry point. */
export interface EntryVersions {
  readonly released: string;
  readonly current: string;
}

const OPTIONS: ts.CompilerOptions = {
  strict: true,
  exactOptionalPropertyTypes: true,
  module: ts.ModuleKind.Preserve,
  lib: ["lib.es2023.d.ts"],
};

/**
 * Returns one line for each breaking change.
 * @param types the packages of ambient types that the declarations need
 */
export function findBreakingChanges(entries: readonly EntryVersions[], types: string[] = []): Breaks {
  const files = entries.flatMap(({ released, current }) => [released, current]);
  const program = ts.createProgram(files, { ...OPTIONS, types });
  const comparison = new TypeComparison(program);
  return [...new Set(entries.flatMap((entry) => comparison.compareEntry(entry)))].sort();
}

const isOptional = ({ flags }: ts.Symbol): boolean => (flags & ts.SymbolFlags.Optional) !== 0;
const listVariants = (type: ts.Type): readonly ts.Type[] => (type.isUnion() ? type.types : [type]);
const getTarget = (type: ts.Type): ts.Type | undefined => (type as ts.TypeReference).target;

/** Each version declares its own copy of a unique symbol. */
const isSame = (a: ts.Type, b: ts.Type): boolean =>
  a === b || ((a.flags & b.flags & ts.TypeFlags.UniqueESSymbol) !== 0 && a.symbol.name === b.symbol.name);

function getName(type: ts.Type): string | undefined {
  const symbol = type.aliasSymbol ?? type.getSymbol();
  return symbol && symbol.flags & ts.SymbolFlags.Type && !symbol.name.startsWith("__")
    ? symbol.name
    : undefined;
}

/** Identifies the same variant of a union in both versions. */
const getLabel = (type: ts.Type): string =>
  getName(type) ??
  type
    .getProperties()
    .map(({ name }) => name)
    .join();

/** Returns the breaks of the candidate that fits best, or `undefined` if there is no candidate. */
function findClosest<T>(candidates: readonly T[], compare: (candidate: T) => Breaks): Breaks | undefined {
  let closest: Breaks | undefined;
  for (const candidate of candidates) {
    const breaks = compare(candidate);
    if (breaks.length === 0) {
      return breaks;
    }
    if (closest === undefined || breaks.length < closest.length) {
      closest = breaks;
    }
  }
  return closest;
}

class TypeComparison {
  readonly #program: ts.Program;
  readonly #checker: ts.TypeChecker;
  readonly #results: Record<Use, Map<ts.Type, Map<ts.Type, Breaks>>> = { read: new Map(), build: new Map() };

  constructor(program: ts.Program) {
    this.#program = program;
    this.#checker = program.getTypeChecker();
  }

  compareEntry({ released, current }: EntryVersions): Breaks {
    const currentExports = this.#listExports(current);
    return [...this.#listExports(released)].flatMap(([name, before]) => {
      const now = currentExports.get(name);
      if (now === undefined) {
        return [`${name} is no longer exported`];
      }
      return [...this.#compare(before, now, "read", name), ...this.#compare(before, now, "build", name)];
    });
  }

  #listExports(file: string): ReadonlyMap<string, ts.Type> {
    const checker = this.#checker;
    const source = this.#program.getSourceFile(file);
    const module = source && checker.getSymbolAtLocation(source);
    if (module === undefined) {
      throw new Error(`${file} is not a module`);
    }
    const types = new Map<string, ts.Type>();
    for (const exported of checker.getExportsOfModule(module)) {
      const { name, flags } = exported;
      const symbol = flags & ts.SymbolFlags.Alias ? checker.getAliasedSymbol(exported) : exported;
      if (checker.isUnknownSymbol(symbol)) {
        throw new Error(`${file}: cannot resolve ${name}`);
      }
      if (symbol.flags & ts.SymbolFlags.Type) {
        types.set(name, checker.getDeclaredTypeOfSymbol(symbol));
      }
      if (symbol.flags & ts.SymbolFlags.Value) {
        types.set(`typeof ${name}`, checker.getTypeOfSymbol(symbol));
      }
    }
    return types;
  }

  /** Each variant that can be supplied has to fit a variant that is expected. */
  #compare(before: ts.Type, now: ts.Type, use: Use, path: string): Breaks {
    if (before === now) {
      return [];
    }
    const expected = this.#resolve(use === "read" ? before : now);
    return this.#resolve(use === "read" ? now : before).flatMap((supplied) => {
      if (expected.some((other) => isSame(supplied, other))) {
        return [];
      }
      const comparable = expected.filter((other) => this.#haveSameKind(supplied, other));
      const others = expected.filter((other) => !comparable.includes(other));
      const namesakes = comparable.filter((other) => getLabel(other) === getLabel(supplied));
      if (
        namesakes.length === 0 &&
        others.some((other) => this.#checker.isTypeAssignableTo(supplied, other))
      ) {
        return [];
      }
      const breaks = findClosest(namesakes.length > 0 ? namesakes : comparable, (other) =>
        use === "read"
          ? this.#compareObjects(other, supplied, use, path)
          : this.#compareObjects(supplied, other, use, path),
      );
      return (
        breaks ?? [
          `${path} ${use === "read" ? "can now be" : "no longer accepts"} ${this.#checker.typeToString(supplied)}`,
        ]
      );
    });
  }

  /** Returns the variants of a type, with constraints in place of type parameters, and without brands. */
  #resolve(type: ts.Type): readonly ts.Type[] {
    return listVariants(type).flatMap((variant) => {
      const parts = variant.isIntersection() ? variant.types : [variant];
      const primitive = parts.find(
        ({ flags }) => flags & (ts.TypeFlags.NumberLike | ts.TypeFlags.StringLike),
      );
      if (primitive !== undefined) {
        return [this.#checker.getBaseConstraintOfType(primitive) ?? primitive];
      }
      if (!parts.some(({ flags }) => flags & ts.TypeFlags.Instantiable)) {
        return [variant];
      }
      return listVariants(this.#checker.getBaseConstraintOfType(variant) ?? this.#checker.getUnknownType());
    });
  }

  /** False for a primitive, a tuple, and a class or interface of the platform or of another package. */
  #isOwnObject(type: ts.Type): boolean {
    if (type.isIntersection()) {
      return true;
    }
    if (!(type.flags & ts.TypeFlags.Object) || this.#checker.isTupleType(type)) {
      return false;
    }
    const symbol = type.getSymbol();
    if (symbol === undefined || !(symbol.flags & (ts.SymbolFlags.Class | ts.SymbolFlags.Interface))) {
      return true;
    }
    return !symbol.declarations?.some((node) => node.getSourceFile().fileName.includes("/node_modules/"));
  }

  #haveSameKind(a: ts.Type, b: ts.Type): boolean {
    if (this.#isOwnObject(a)) {
      return this.#isOwnObject(b);
    }
    return getTarget(a) !== undefined && getTarget(a) === getTarget(b);
  }

  #compareObjects(before: ts.Type, now: ts.Type, use: Use, path: string): Breaks {
    const results = this.#results[use].getOrInsertComputed(before, () => new Map());
    const known = results.get(now);
    if (known !== undefined) {
      return known;
    }
    // A recursive type ends here.
    results.set(now, []);
    const name = (before.aliasTypeArguments === undefined && getName(before)) || path;
    const breaks = this.#isOwnObject(before)
      ? [
          ...this.#compareFields(before, now, use, name),
          ...this.#compareIndexes(before, now, use, name),
          ...this.#compareOverloads(before, now, use, name),
        ]
      : this.#compareTypeArguments(before as ts.TypeReference, now as ts.TypeReference, use, path);
    results.set(now, [...new Set(breaks)]);
    return breaks;
  }

  #compareTypeArguments(before: ts.TypeReference, now: ts.TypeReference, use: Use, path: string): Breaks {
    const current = this.#checker.getTypeArguments(now);
    return this.#checker
      .getTypeArguments(before)
      .flatMap((type, index) => this.#compare(type, current[index] ?? type, use, path));
  }

  #compareFields(before: ts.Type, now: ts.Type, use: Use, path: string): Breaks {
    const checker = this.#checker;
    const listFields = (type: ts.Type): ReadonlyMap<string, ts.Symbol> =>
      new Map(type.getProperties().map((field) => [checker.symbolToString(field), field]));
    const [released, current] = [listFields(before), listFields(now)];
    // Only its constructor builds an instance of a class with private fields.
    const canBeBuilt = use === "build" && !released.has("#private");
    const added = [...current].filter(
      ([name, field]) => canBeBuilt && !released.has(name) && !isOptional(field),
    );
    const changed = [...released].flatMap(([name, old]) => {
      const field = current.get(name);
      if (field === undefined) {
        return name === "#private" ? [] : [`${path}.${name} was removed`];
      }
      if (isOptional(old) !== isOptional(field) && isOptional(old) === (use === "build")) {
        return [`${path}.${name} is now ${isOptional(field) ? "optional" : "required"}`];
      }
      return this.#compare(
        checker.getTypeOfSymbol(old),
        checker.getTypeOfSymbol(field),
        use,
        `${path}.${name}`,
      );
    });
    return [...added.map(([name]) => `${path}.${name} is now required`), ...changed];
  }

  #compareIndexes(before: ts.Type, now: ts.Type, use: Use, path: string): Breaks {
    return this.#checker.getIndexInfosOfType(before).flatMap(({ keyType, type }) => {
      const current = this.#checker.getIndexInfosOfType(now).find((info) => info.keyType === keyType);
      return current ? this.#compare(type, current.type, use, `${path}[]`) : [`${path}[] was removed`];
    });
  }

  #compareOverloads(before: ts.Type, now: ts.Type, use: Use, path: string): Breaks {
    return [ts.SignatureKind.Call, ts.SignatureKind.Construct].flatMap((kind) =>
      this.#checker
        .getSignaturesOfType(before, kind)
        .flatMap(
          (released) =>
            findClosest(this.#checker.getSignaturesOfType(now, kind), (current) => [
              ...this.#compareParameters(released, current, use, path),
              ...this.#compare(released.getReturnType(), current.getReturnType(), use, `${path}()`),
            ]) ?? [`${path} can no longer be called`],
        ),
    );
  }

  /** A program builds the arguments of a function that it receives, and reads those of its own callback. */
  #compareParameters(before: ts.Signature, now: ts.Signature, use: Use, path: string): Breaks {
    // The compiler lets the stub of a method keep narrower parameters.
    if (use === "build" && before.declaration?.kind !== ts.SyntaxKind.FunctionType) {
      return [];
    }
    if (use === "read" && countRequired(now) > countRequired(before)) {
      return [`${path} needs more arguments`];
    }
    return before.parameters.flatMap((parameter, index) => {
      const name = `${path}(${parameter.name})`;
      const current = now.parameters[index];
      if (current === undefined) {
        return [`${name} was removed`];
      }
      const checker = this.#checker;
      return this.#compare(
        checker.getTypeOfSymbol(parameter),
        checker.getTypeOfSymbol(current),
        use === "read" ? "build" : "read",
        name,
      );
    });
  }
}

const countRequired = ({ parameters }: ts.Signature): number =>
  parameters.filter(
    ({ valueDeclaration: node }) =>
      node && ts.isParameter(node) && !node.questionToken && !node.dotDotDotToken,
  ).length;
