// The tests' helpers, added to every document before its own scripts.
window.uitest = (() => {
  const selectors = {
    link: 'a[href]',
    button: 'button, input[type=submit], summary, [role=button]',
    field: 'input:not([type=hidden], [type=submit]), textarea, select',
  };
  const oneLine = (text) => (text ?? '').replace(/\s+/g, ' ').trim();

  const nameOf = (element) => oneLine(
    element.getAttribute('aria-label') ||
    element.labels?.[0]?.innerText ||
    element.innerText ||
    element.textContent ||
    element.value);

  // all returns the visible elements with a role and a name, in a row with some text.
  const all = ({ role, name, row }) => [...document.querySelectorAll(selectors[role])].filter((element) =>
    element.checkVisibility() &&
    new RegExp(name, 'i').test(nameOf(element)) &&
    (!row || oneLine(element.closest('tr, li, article, section')?.innerText).includes(row)));

  const one = (query) => {
    const [element] = all(query).filter((e) => !e.matches(':disabled'));
    if (!element) {
      const others = all({ role: query.role, name: '' }).map(nameOf);
      throw new Error(`no ${JSON.stringify(query)} among ${JSON.stringify(others)}`);
    }
    return element;
  };

  // A polled region can be replaced between aiming and clicking. A click that then lands
  // on something else is suppressed, and the test aims again.
  let aimedAt = null;
  addEventListener('click', (event) => {
    if (!aimedAt) return;
    if (all(aimedAt).some((element) => element.contains(event.target))) {
      aimedAt = null;
    } else {
      event.preventDefault();
      event.stopImmediatePropagation();
    }
  }, true);

  let frozen = false;
  for (const type of ['htmx:beforeRequest', 'htmx:beforeSwap']) {
    addEventListener(type, (event) => {
      if (!frozen) return;
      event.preventDefault();
      event.stopImmediatePropagation();
    }, true);
  }

  return {
    // left marks a document that the test expects to be replaced.
    left: false,
    loaded: () => !uitest.left && document.readyState === 'complete' && !document.querySelector('[data-load]'),
    text: () => oneLine(document.body.innerText),
    names: (query) => all(query).filter((e) => !e.matches(':disabled')).map(nameOf),
    missed: () => aimedAt !== null,

    aim(query) {
      const element = one(query);
      element.scrollIntoView({ block: 'center', inline: 'center', behavior: 'instant' });
      const box = element.getClientRects()[0];
      const [x, y] = [box.x + box.width / 2, box.y + box.height / 2];
      const top = document.elementFromPoint(x, y);
      if (!element.contains(top)) throw new Error(`${JSON.stringify(query)} is covered by ${top?.outerHTML.slice(0, 200)}`);
      aimedAt = query;
      return { x, y };
    },

    select(query) {
      const element = one(query);
      element.focus();
      element.select();
    },

    focused: (query) => all(query).includes(document.activeElement),

    focusIsVisible() {
      const style = getComputedStyle(document.activeElement);
      return style.outlineStyle !== 'none' || style.boxShadow !== 'none';
    },

    // A text looks current if it is on the page and nothing around it is greyed out.
    looksCurrent(text) {
      let element = [...document.body.querySelectorAll('*')].findLast((e) => oneLine(e.innerText).includes(text));
      if (!element) return false;
      while (element && !getComputedStyle(element).filter.includes('grayscale(1)')) element = element.parentElement;
      return !element;
    },

    // freeze stops polled regions from changing while a page is measured.
    freeze(on) { frozen = on; },

    // overflow names what makes the page wider than the window.
    overflow() {
      const width = document.documentElement.clientWidth;
      if (document.documentElement.scrollWidth <= width) return [];
      const wide = [...document.body.querySelectorAll('*')].filter((e) => e.getBoundingClientRect().right > width);
      return [`the page is ${document.documentElement.scrollWidth} px wide`, ...wide.slice(0, 5).map((e) => e.outerHTML.slice(0, 120))];
    },

    // wrapped returns the texts that take more than one line, in the table row that has some text.
    wrapped(text) {
      const row = [...document.querySelectorAll('tbody tr')].find((r) => r.innerText.includes(text));
      const nodes = document.createTreeWalker(row, NodeFilter.SHOW_TEXT);
      const found = [];
      while (nodes.nextNode()) {
        const range = document.createRange();
        range.selectNodeContents(nodes.currentNode);
        if (new Set([...range.getClientRects()].map((box) => box.top)).size > 1) found.push(nodes.currentNode.data);
      }
      return found;
    },

    async violations() {
      // Colours are measured after the transitions that a change of theme starts.
      for (const animation of document.getAnimations()) {
        if (animation instanceof CSSTransition) animation.finish();
      }
      const result = await axe.run({ resultTypes: ['violations'], preload: false });
      return result.violations
        .filter((v) => v.impact === 'serious' || v.impact === 'critical')
        .map((v) => `${v.id}: ${v.nodes.length} times, such as ${v.nodes[0].html.slice(0, 200)}: ${oneLine(v.nodes[0].failureSummary)}`);
    },
  };
})();
