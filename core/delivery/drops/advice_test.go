package drops

import "testing"

func TestEveryCauseHasAdvice(t *testing.T) {
	t.Parallel()
	for cause := range NumCauses {
		if cause.Advice() == "" {
			t.Errorf("the cause %s has no advice", cause)
		}
	}
}
