// Uses the globals of the web and the locale methods. TestScriptsGiveTheResultsOfNode compares the lines with Node's.

let state = 1;
function draw(below) {
  state = (state * 48271) % 2147483647;
  return state % below;
}
const pick = (choices) => choices[draw(choices.length)];
const some = (choices, most) => Array.from({ length: draw(most + 1) }, () => pick(choices));

const lines = [];
function record(input, run) {
  try {
    lines.push(JSON.stringify([input, run(input)]));
  } catch {
    lines.push(JSON.stringify([input, "throws"]));
  }
}

function encodings() {
  const pieces = [[65], [0xc3, 0xb6], [0xe2, 0x82, 0xac], [0xf0, 0x9f, 0x98, 0x80], [0xed, 0xa0], 0xb0, 0xe0, 0xf4];
  const bytes = [...pick([[], [0xef, 0xbb, 0xbf]]), ...some(pieces, 5).flat()];
  const options = { fatal: draw(3) === 0, ignoreBOM: draw(2) === 0 };
  record([bytes, options], () => new TextDecoder("utf8", options).decode(Uint8Array.from(bytes)));
  record([bytes, options, 1 + draw(3)], ([, , size]) => {
    const decoder = new TextDecoder("utf-8", options);
    const texts = [];
    for (let at = 0; at < bytes.length; at += size) {
      texts.push(decoder.decode(Uint8Array.from(bytes.slice(at, at + size)), { stream: true }));
    }
    return [...texts, decoder.decode()];
  });
  record([some(["a", "ö", "€", "😀", "\ud83d"], 4).join(""), draw(10)], ([text, size]) => {
    const into = new Uint8Array(size);
    return [new TextEncoder().encodeInto(text, into), [...into]];
  });
  record(some(["YQ", "=", " ", "+/", "é", "-", "€"], 4).join(""), pick([atob, btoa]));
}

function urls() {
  const text = [
    pick(["http://", " HTTPS://", "ws:", "nats://", "file://", "mailto:", "blob:https://", "http:\\\\"]),
    pick(["", "", "", "ann@", "a:b:c@", "é;@@", ":@"]),
    pick(["Example.com", "MÜNCHEN.de", "пример.рф", "例え.jp", "0x7f.1", "1.2.3.256", "%41.b", "a b", "010.1.1.1.",
      "[0:0:1:0:0:0:A0:0]", "[::ffff:1.2.3.4]", "[1::2::3]", "localhost", "straße.de"]),
    pick(["", "", "", ":", ":80", ":0443", ":65536"]),
    ...some(["/a", "/b/..", "/.", "/c/%2E%2e", "/", "/ö x", "/{`'\"}", "/\\", "/\t%zz"], 4),
    ...some(["?", "?a=1", "?b='ö x'", "#", "#`é", "?a=%C3%B6+&a"], 2),
  ].join("");
  record(text, () => {
    const u = new URL(text);
    const parts = [u.href, u.origin, u.username, u.password, u.host, u.port, u.pathname, u.search, u.hash];
    const found = u.searchParams.getAll("a");
    u.searchParams.delete("a");
    return [parts, found, u];
  });
  const query = some(["a", "b", "=", "&", "&a=1", "+", "%20", "%C3%B6", "%B0", "%", "?", "~*"], 8).join("");
  const method = pick(["get", "getAll", "has", "set", "append", "delete", "sort"]);
  record([pick([query, query, { a: query }, [["b", 1], ["a", "😀"]]]), method, some(["a", 1], 2)], ([init, , given]) => {
    const parameters = new URLSearchParams(init);
    return [parameters[method](...given), [...parameters], [...parameters.keys()], `${parameters}`];
  });
}

function locales() {
  const ascii = Array.from({ length: 95 }, (_, i) => String.fromCharCode(32 + i));
  const letters = pick([ascii, "aAáàăâǎåäãȧąāÄb", "eEéȩęėẽ", "oöőõ"]);
  record([some(letters, 2).join(""), some(letters, 2).join("")], ([a, b]) => a.localeCompare(b));
  record((draw(2e9) - 1e9) / 10 ** draw(12), (n) => n.toLocaleString());
  record(draw(2e9) * 1000, (time) => new Date(time).toLocaleString("en-US").replace("\u202f", " "));
}

const dates = [
  "2024-02-29", "2024-02-30", "2024-13-01", "2024-03-01 10:20:30", "2024-03-01T10:20:30.123456789Z", "2024/03/01",
  "2024-03-01T10:20:30+0530", "2024-03-01 10:20:30.5+02", "2024-03-01 10:20:30 UTC", "2024-03-01t10:20:30z",
  "Fri, 01 Mar 2024 10:20:30 GMT", "March 1, 2024 1:02 PM", "3/1/2024, 12:05:00 AM", "3/1/2024, 12:05:00 PM",
  "1 Mar 2024 10:20 EST", "2024-3-1", "20240301", "1709288430", "2024-03-01T24:00:00Z", "2024-03-01T23:59:60Z",
  "13/01/2024", "01.03.2024", "2024-03-01 10:20:30 +0200", "2024-03-01T10:20Z", "2024-03", "", "soon",
  "2024-03-01 10:20:30 +0000 UTC", "2024-03-01T10:20:30.1234567890123Z", "01-Mar-2024", "2024-03-32",
  "Fri Mar 01 2024 10:20:30 GMT+0100 (CET)", "2024-03-01 25:00", "0000-00-00 00:00:00", "2024-03-01 10:20:30,123",
  "2024-00-10", "2024-01-00", "1/45/2024", "2024-03-01T10:20:30", "2024-03-01 10:20:30Z", "Mar 1 24",
];

export default function (msg) {
  for (let round = 0; round < msg.json(); round++) {
    encodings();
    urls();
    locales();
  }
  for (const text of dates) record(text, Date.parse);
  record(0, (time) => [String(new Date(time)), new Date(time).toTimeString(), new Date(time).toUTCString()]);
  return { text: lines.join("\n") };
}
