// The book reaches two folders through symbolic links, which GitHub's editor does not follow.
for (const link of document.querySelectorAll('a[href*="/edit/main/docs/src/"]')) {
  link.href = link.href.replace(/\/docs\/src\/(decisions|conformance)\//, "/docs/$1/");
}
