// The book reaches a folder through a symbolic link, which GitHub's editor does not follow.
for (const link of document.querySelectorAll('a[href*="/edit/main/docs/src/"]')) {
  link.href = link.href.replace(/\/docs\/src\/conformance\//, "/docs/conformance/");
}
