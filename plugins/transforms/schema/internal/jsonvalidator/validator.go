package jsonvalidator

import (
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/santhosh-tekuri/jsonschema/v6"

	"github.com/trellismq/trellis/plugins/transforms/schema/internal/jspattern"
	"github.com/trellismq/trellis/sdk/jsonindex"
)

const (
	// A payload may cost baseLimit, and limitPerByte for each of its bytes, up to maxLimit.
	baseLimit    = 100_000
	limitPerByte = 4
	maxLimit     = 1 << 25
	// backtrackingPerUnit converts that limit to the time for patterns that backtrack.
	backtrackingPerUnit = 250 * time.Nanosecond
)

// ErrCostLimit means that a payload was refused because its validation takes too many steps.
var ErrCostLimit = errors.New("the validation exceeds the cost limit")

// Validator is a compiled schema. It is safe for concurrent use.
type Validator struct {
	root        *node
	unevaluated bool
}

var walkers = sync.Pool{New: func() any { return new(walker) }}

// Validate returns nil for a valid payload, and otherwise an error that names the member and the keyword.
func (v *Validator) Validate(payload []byte) error {
	err := v.validate(payload)
	if errors.Is(err, jspattern.ErrLimit) { // it is a limit on elapsed time, which a pause of the process can exceed
		err = v.validate(payload)
	}
	return err
}

func (v *Validator) validate(payload []byte) (err error) {
	defer func() {
		switch r := recover(); r {
		case nil:
		case jspattern.ErrLimit:
			err = fmt.Errorf("%w: %w", ErrCostLimit, jspattern.ErrLimit)
		default:
			panic(r)
		}
	}()
	w := walkers.Get().(*walker)
	defer w.release()
	root, err := w.parse(payload)
	if err != nil {
		return err
	}
	result, err := w.run(v, root)
	if err != nil || result == valid {
		return err
	}
	libraryCost := int64(w.cost+root.Count()) + w.libraryCost
	switch {
	case result == invalid && libraryCost > baseLimit:
		return fmt.Errorf("%s: %s: not satisfied", member(pathTo(root, w.fault.value)), w.fault.keyword)
	case libraryCost > int64(w.limit):
		return ErrCostLimit
	}
	err = v.root.schema.Validate(decode(root))
	if violation, ok := errors.AsType[*jsonschema.ValidationError](err); ok {
		return errors.New(describe(violation))
	}
	return err
}

// parse indexes a payload. Of repeated members it leaves only the last, which is the one that the library sees.
func (w *walker) parse(payload []byte) (jsonindex.Value, error) {
	root, err := w.document.Parse(payload)
	if err != nil {
		return root, fmt.Errorf("not JSON: %w", err)
	}
	w.findings, err = survey(root)
	if err != nil || !w.repeated {
		return root, err
	}
	payload, err = json.Marshal(decode(root))
	if err != nil {
		return root, err
	}
	return w.document.Parse(payload)
}

// run walks a payload. Its error is ErrCostLimit.
func (w *walker) run(v *Validator, root jsonindex.Value) (result verdict, err error) {
	w.unevaluated = v.unevaluated
	w.cost = 0
	w.libraryCost = 0
	w.limit = baseLimit + min(len(root.Raw()), maxLimit/limitPerByte)*limitPerByte
	w.backtracking = time.Duration(w.limit) * backtrackingPerUnit
	w.scope = 0
	w.fault = fault{}
	defer func() {
		switch r := recover(); r {
		case nil:
		case exhausted{}:
			err = ErrCostLimit
		default:
			panic(r)
		}
	}()
	return w.apply("false", v.root, root), nil
}

func (w *walker) release() {
	w.document.Reset()
	w.stack = w.stack[:0]
	walkers.Put(w)
}
