// A doubly linked list whose elements carry their own links, so that adding and removing allocate nothing.

/** An element is in at most one list. Only that list changes these fields. */
export interface Linked<Element> {
  previous: Element | undefined;
  next: Element | undefined;
}

export class LinkedList<Element extends Linked<Element>> {
  first: Element | undefined = undefined;
  last: Element | undefined = undefined;
  size = 0;

  push(element: Element): void {
    element.previous = this.last;
    if (this.last === undefined) this.first = element;
    else this.last.next = element;
    this.last = element;
    this.size++;
  }

  /** The element must be in this list. */
  remove(element: Element): void {
    const { previous, next } = element;
    if (previous === undefined) this.first = next;
    else previous.next = next;
    if (next === undefined) this.last = previous;
    else next.previous = previous;
    element.previous = element.next = undefined;
    this.size--;
  }

  toArray(): Element[] {
    const elements: Element[] = [];
    for (let element = this.first; element !== undefined; element = element.next) elements.push(element);
    return elements;
  }
}
