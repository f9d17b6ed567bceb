// SPDX-License-Identifier: Apache-2.0
// Searches the index that MkDocs writes. MkDocs's own script reads the input as Lunr's query
// language, in which options such as --accept-loss and policies such as ec:4+2 are errors.
const input = document.querySelector("input[name=q]");
const count = document.getElementById("count");
input.value = new URLSearchParams(location.search).get("q") ?? "";
input.focus();
count.textContent = "Loading…";

const {docs} = await (await fetch("search/search_index.json")).json();
const entries = new Map(docs.map(entry => [entry.location, entry]));
lunr.tokenizer.separator = /\W+/;
const index = lunr(builder => {
  builder.ref("location");
  builder.field("title", {boost: 5});
  builder.field("text");
  // An entry without an anchor repeats all sections of its page.
  docs.filter(entry => entry.location.includes("#")).forEach(entry => builder.add(entry));
});

function element(tag, content, properties = {}) {
  const made = Object.assign(document.createElement(tag), properties);
  made.append(content);
  return made;
}

function result({ref, matchData}) {
  const {title, text} = entries.get(ref);
  const page = entries.get(ref.split("#")[0]).title;
  const match = text.toLowerCase().indexOf(Object.keys(matchData.metadata)[0]);
  const start = text.lastIndexOf(" ", match - 60) + 1;
  const link = element("a", page === title ? title : `${page}: ${title}`, {href: ref});
  return [element("dt", link), element("dd", text.slice(start, start + 200) + "…")];
}

function search() {
  const words = lunr.tokenizer(input.value).filter(lunr.stopWordFilter);
  const find = presence => index.query(query => query.term(words, {presence}));
  let found = words.length ? find(lunr.Query.presence.REQUIRED) : [];
  if (words.length > 1 && !found.length) found = find(lunr.Query.presence.OPTIONAL);
  count.textContent = found.length === 1 ? "1 result" : `${found.length} results`;
  document.getElementById("results").replaceChildren(...found.flatMap(result));
}

input.addEventListener("input", search);
search();
