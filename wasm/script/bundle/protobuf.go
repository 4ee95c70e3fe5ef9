package bundle

import (
	"bytes"
	"regexp"
)

// protobuf.js looks for the package long at run time, in a way that hides it from bundlers. Without that package it
// silently rounds 64-bit values.

const inquiry = `.inquire("long")`

var (
	// inquireLong matches the search. Its group is the library's object util.
	inquireLong = regexp.MustCompile(`([\w$]+(?:\.[\w$]+)*)` + regexp.QuoteMeta(inquiry))
	// bundledLong matches the bundler's definition of the package long. Its group is the function that returns it.
	bundledLong = regexp.MustCompile(
		`var (\w+) = __commonJS\(\{\n  "[^"]*node_modules/long/(?:src/long|umd/index)\.js"`)
)

// refuseRounding replaces the search if a bundle lacks the package. It is one line, so the source map stays valid.
const refuseRounding = `((bits, convert = bits.toNumber) => { bits.toNumber = function (unsigned) { ` +
	`const n = convert.call(this, unsigned); if (Number.isSafeInteger(n)) return n; ` +
	`throw new RangeError("protobuf.js would round a 64-bit value; install the package long and deploy again") } ` +
	`})(${1}.LongBits?.prototype ?? {})`

// Linked returns Code as it is run: protobuf.js gets the bundle's package long, or refuses values that need it.
// This covers the stored bundles in which package bundler has not resolved the search.
func (b *Bundle) Linked() []byte {
	if !bytes.Contains(b.Code, []byte(inquiry)) {
		return b.Code
	}
	replacement := refuseRounding
	if long := bundledLong.FindSubmatch(b.Code); long != nil {
		replacement = "(" + string(long[1]) + "?.() ?? " + refuseRounding + ")"
	}
	return inquireLong.ReplaceAll(b.Code, []byte(replacement))
}

// RequireLong makes the search of protobuf.js for the package long visible to the bundler.
func RequireLong(source []byte) []byte {
	if !bytes.Contains(source, []byte(inquiry)) {
		return source
	}
	return inquireLong.ReplaceAll(source, []byte(`(() => { try { return require("long") } catch { return $0 } })()`))
}
