// Runs in the chaos report: shows only the changes whose key contains the filter's text. Faults always stay visible.
// Without a filter, the kit's keys are shown only on request, because they would outnumber the user's own.

/** The space above the first match, for the header and the faults just before it. */
const contextPixels = 100;

const input = document.getElementById('key-filter');
const table = document.getElementById('key-history');
const counter = document.getElementById('key-count');
const kitToggle = document.getElementById('kit-keys');

if (
  input instanceof HTMLInputElement &&
  kitToggle instanceof HTMLInputElement &&
  table instanceof HTMLTableElement &&
  counter !== null
) {
  const changes = Array.from(table.tBodies[0].rows)
    .filter((row) => row.className === '')
    .map((row) => ({ row, key: row.cells[2].textContent ?? '', isKitKey: 'kit' in row.dataset }));
  kitToggle.checked = changes.every(({ isKitKey }) => isKitKey);
  kitToggle.parentElement?.toggleAttribute('hidden', !changes.some(({ isKitKey }) => isKitKey));
  const applyFilter = () => {
    let shownCount = 0;
    for (const { row, key, isKitKey } of changes) {
      row.hidden = input.value === '' ? isKitKey && !kitToggle.checked : !key.includes(input.value);
      if (!row.hidden) shownCount += 1;
    }
    counter.textContent = `${shownCount.toLocaleString('en')} of ${changes.length.toLocaleString('en')} changes`;
  };
  kitToggle.addEventListener('change', applyFilter);
  input.addEventListener('input', () => {
    applyFilter();
    // Otherwise the rows in view may all be faults.
    const first = changes.find(({ row }) => !row.hidden);
    table.parentElement?.scrollTo(0, (first?.row.offsetTop ?? 0) - contextPixels);
  });
  applyFilter();
}

export {};
