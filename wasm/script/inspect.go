//go:build !slim

package script

import (
	"bytes"

	"github.com/trellismq/trellis/sdk/transform"
)

// inspectedDriver is the driver of a script, with what routing needs to know of its code.
type inspectedDriver struct {
	transform.Driver
	setsSubject, drawsRandom bool
	namesConnection          bool
}

func inspect(driver transform.Driver, code []byte) inspectedDriver {
	namesSubject := bytes.Contains(code, []byte("subject")) && setsSubject(string(code))
	randomTexts := bytes.Count(code, []byte("Math.random().toString("))
	return inspectedDriver{
		Driver:          driver,
		namesConnection: bytes.Contains(code, []byte("connection")),
		setsSubject:     namesSubject || !hasKnownResults(string(code)),
		drawsRandom:     bytes.Count(code, []byte("Math.random")) > randomTexts,
	}
}

// SetsSubject reports whether the code may set a property "subject", or return an object with unknown properties.
func (d inspectedDriver) SetsSubject() bool { return d.setsSubject }

// NamesConnection reports whether the code may read the type of connection, which every script is given.
func (d inspectedDriver) NamesConnection() bool { return d.namesConnection }

// DrawsRandom reports whether the code uses Math.random for more than the text of an identifier.
func (d inspectedDriver) DrawsRandom() bool { return d.drawsRandom }
