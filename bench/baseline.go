package main

// fastPathVariable is the environment variable that turns fast paths of Trellis off. Every server is started with it,
// mostly empty, so a value in the caller's environment has no effect.
const fastPathVariable = "TRELLIS_DISABLE_FAST_PATHS"

// hasBaseline reports whether Trellis is compared with a variant of itself.
func (o options) hasBaseline() bool { return o.baseline != "" || o.disable != "" }

// withBaseline returns the baseline, followed by the build that is compared with it.
func (o options) withBaseline(measured program) ([]program, error) {
	baseline := measured
	baseline.disabled = o.disable
	if o.baseline != "" {
		other, err := existing(trellisName, o.baseline)
		if err != nil {
			return nil, err
		}
		baseline.path, baseline.baseline = other.path, true
	}
	return []program{baseline, measured}, nil
}
