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
}

func inspect(driver transform.Driver, code []byte) inspectedDriver {
	return inspectedDriver{
		Driver:      driver,
		setsSubject: bytes.Contains(code, []byte("subject")) && setsSubject(string(code)),
		drawsRandom: bytes.Contains(code, []byte("Math.random")),
	}
}

// SetsSubject reports whether the code may set a property "subject" by that name.
func (d inspectedDriver) SetsSubject() bool { return d.setsSubject }

// DrawsRandom reports whether the code uses Math.random.
func (d inspectedDriver) DrawsRandom() bool { return d.drawsRandom }
