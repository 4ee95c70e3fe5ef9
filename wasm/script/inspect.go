//go:build !slim

package script

import (
	"bytes"

	"github.com/trellismq/trellis/sdk/transform"
)

// inspectedDriver is the driver of a script, with what routing needs to know of its code.
type inspectedDriver struct {
	transform.Driver
	namesSubject, makesMessages bool
	setsSubject, drawsRandom    bool
}

func inspect(driver transform.Driver, code []byte) inspectedDriver {
	namesSubject := bytes.Contains(code, []byte("subject")) && setsSubject(string(code))
	hasKnownResults, makesMessages := traceResults(string(code))
	return inspectedDriver{
		Driver:        driver,
		namesSubject:  namesSubject,
		setsSubject:   namesSubject || !hasKnownResults,
		makesMessages: makesMessages,
		drawsRandom:   bytes.Count(code, []byte("Math.random")) > bytes.Count(code, []byte("Math.random().toString(")),
	}
}

// SetsSubject reports whether the code may set a property "subject", or return an object with unknown properties.
func (d inspectedDriver) SetsSubject() bool { return d.setsSubject }

// NamesSubject reports whether the code has a property "subject", which is more than unknown properties.
func (d inspectedDriver) NamesSubject() bool { return d.namesSubject }

// MakesMessages reports whether the code may return a message, and not only keep, drop or reject one.
func (d inspectedDriver) MakesMessages() bool { return d.makesMessages }

// DrawsRandom reports whether the code uses Math.random for more than the text of an identifier.
func (d inspectedDriver) DrawsRandom() bool { return d.drawsRandom }
