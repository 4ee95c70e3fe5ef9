//go:build unix && !linux

package stopped

import "errors"

func switchUser(_, _ int, _ []int) (undo func(), err error) { return nil, errors.ErrUnsupported }
