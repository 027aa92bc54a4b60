/** DOM helpers. Values are always inserted as text, never as HTML. */

/** Finds an element of index.html by its id. */
export function byId<T extends Element>(id: string, kind: { new (): T; readonly name: string }): T {
  const element = document.getElementById(id);
  if (!(element instanceof kind)) throw new Error(`no ${kind.name} #${id}`);
  return element;
}

type Attributes = Readonly<Record<string, string>>;

export function html<K extends keyof HTMLElementTagNameMap>(
  name: K,
  attributes: Attributes = {},
  ...children: (Node | string)[]
): HTMLElementTagNameMap[K] {
  const element = document.createElement(name);
  for (const [attribute, value] of Object.entries(attributes)) element.setAttribute(attribute, value);
  element.append(...children);
  return element;
}

export function svg<K extends keyof SVGElementTagNameMap>(
  name: K,
  attributes: Attributes = {},
  ...children: Node[]
): SVGElementTagNameMap[K] {
  const element = document.createElementNS("http://www.w3.org/2000/svg", name);
  for (const [attribute, value] of Object.entries(attributes)) element.setAttribute(attribute, value);
  element.append(...children);
  return element;
}

/**
 * Sets the text only if it has changed. Otherwise the browser would redo the layout, and a screen reader
 * might repeat the text.
 */
export function setText(element: Element, text: string): void {
  if (element.textContent !== text) element.textContent = text;
}

export function setAttribute(element: Element, name: string, value: string): void {
  if (element.getAttribute(name) !== value) element.setAttribute(name, value);
}

/**
 * Returns a render function that keeps one element under `parent` for each item, in the same order. Elements
 * are created, moved and removed only if the items changed, so focus and selection survive.
 */
export function createKeyedList<T, E extends Element>(
  parent: Element,
  getKey: (item: T) => string,
  create: (item: T) => E,
  update: (element: E, item: T) => void,
): (items: readonly T[]) => void {
  const elements = new Map<string, E>();
  return (items) => {
    const keys = new Set(items.map(getKey));
    for (const [key, element] of elements) {
      if (keys.has(key)) continue;
      element.remove();
      elements.delete(key);
    }
    let next: Element | null = parent.firstElementChild;
    for (const item of items) {
      const key = getKey(item);
      const element = elements.get(key) ?? create(item);
      elements.set(key, element);
      update(element, item);
      if (element === next) next = next.nextElementSibling;
      else parent.insertBefore(element, next);
    }
  };
}
