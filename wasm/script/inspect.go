//go:build !slim

package script

import (
	"bytes"
	"regexp"

	"github.com/trellismq/trellis/sdk/transform"
)

// inspectedDriver is the driver of a script, with what routing needs to know of its code.
type inspectedDriver struct {
	transform.Driver
	setsSubject, drawsRandom bool
}

func inspect(driver transform.Driver, code []byte) inspectedDriver {
	return inspectedDriver{
		Driver:      driver,
		setsSubject: bytes.Contains(code, []byte("subject")) && regexp.MustCompile(subjectWrite).Match(code),
		drawsRandom: bytes.Contains(code, []byte("Math.random")),
	}
}

// subjectWrite matches the uses of the name "subject" that may set such a property, in the bundler's formatting. A
// false match only costs traffic.
const subjectWrite = `[^.\w]subject\s*[:,}/]` + // in an object literal
	`|\bsubject\s*(\(|(\+|\|\||&&|\?\?)?=[^=>])` + // as a getter, or the target of an assignment
	`|\.subject\b[^;\n]*[\]}]\s*=[^=>]` + // as a target of destructuring
	"|[\"'`]subject[\"'`]" // as a string

// SetsSubject reports whether the code may set a property "subject" by that name.
func (d inspectedDriver) SetsSubject() bool { return d.setsSubject }

// DrawsRandom reports whether the code uses Math.random.
func (d inspectedDriver) DrawsRandom() bool { return d.drawsRandom }
