// Runs in the chaos report: shows only the changes whose key contains the filter's text. Faults always stay visible.
// Without a filter, it opens on the keys that a failed program printed. The kit's keys are shown only on request,
// because they would outnumber the user's own.

/** The space above the first match, for the header and the faults just before it. */
const contextPixels = 100;

const input = document.getElementById('key-filter');
const table = document.getElementById('key-history');
const counter = document.getElementById('key-count');
const kitToggle = document.getElementById('kit-keys');
const printedToggle = document.getElementById('printed-keys');

if (
  input instanceof HTMLInputElement &&
  kitToggle instanceof HTMLInputElement &&
  printedToggle instanceof HTMLInputElement &&
  table instanceof HTMLTableElement &&
  counter !== null
) {
  const changes = Array.from(table.tBodies[0].rows)
    .filter((row) => row.className === '')
    .map((row) => ({
      row,
      key: row.cells[2].textContent ?? '',
      isKitKey: 'kit' in row.dataset,
      isPrinted: 'printed' in row.dataset,
    }));
  printedToggle.checked = changes.some(({ isPrinted }) => isPrinted);
  printedToggle.parentElement?.toggleAttribute('hidden', !printedToggle.checked);
  kitToggle.checked = changes.every(({ isKitKey }) => isKitKey);
  kitToggle.parentElement?.toggleAttribute('hidden', !changes.some(({ isKitKey }) => isKitKey));
  const applyFilter = () => {
    let shownCount = 0;
    for (const { row, key, isKitKey, isPrinted } of changes) {
      if (input.value !== '') row.hidden = !key.includes(input.value);
      else row.hidden = printedToggle.checked ? !isPrinted : isKitKey && !kitToggle.checked;
      if (!row.hidden) shownCount += 1;
    }
    counter.textContent = `${shownCount.toLocaleString('en')} of ${changes.length.toLocaleString('en')} changes`;
  };
  const showFirstMatch = () => {
    applyFilter();
    // Otherwise the rows in view may all be faults.
    const first = changes.find(({ row }) => !row.hidden);
    table.parentElement?.scrollTo(0, (first?.row.offsetTop ?? 0) - contextPixels);
  };
  kitToggle.addEventListener('change', () => {
    printedToggle.checked = false;
    applyFilter();
  });
  printedToggle.addEventListener('change', showFirstMatch);
  input.addEventListener('input', showFirstMatch);
  if (printedToggle.checked) showFirstMatch();
  else applyFilter();
}

export {};
