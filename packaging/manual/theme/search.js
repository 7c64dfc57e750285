// MkDocs' search script reads this global.
window.base_url = '.';

// That script ignores what is typed before its index is ready, so the field stays disabled until then.
window.addEventListener('DOMContentLoaded', () => {
  const field = document.getElementById('mkdocs-search-query');
  window.searchWorker.addEventListener('message', ({ data }) => {
    if (!data.allowSearch) return;
    field.disabled = false;
    field.placeholder = '';
    field.focus();
  });
});
