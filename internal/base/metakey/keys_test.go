package metakey

import "testing"

func TestEachKeySaysWhatBecomesOfItOnNATSServer(t *testing.T) {
	t.Parallel()
	for _, key := range All() {
		if key.Harmless == (key.OnNATS != "") {
			t.Errorf("%s needs either OnNATS or Harmless, for `trellis migrate back`", key.Name)
		}
	}
}
