package accounts

import (
	"errors"
	"fmt"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/core/subject/mapping"
	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/internal/base/jwtread"
	"github.com/trellismq/trellis/sdk/auth"
)

// checkPushed refuses an account JWT that the server would store although it cannot apply one of its mappings. The
// authenticator cannot know that, and judges everything else. JWTs that are already stored, here or on another server,
// are not checked, so that their accounts stay open.
func (c *claims) checkPushed(document []byte) error {
	if c.options.Role == Reader {
		return nil
	}
	pushed, err := jwtread.Account(string(document), nil)
	if err != nil || c.options.Role == Cache && !c.keeper.describes(pushed.Subject) {
		return nil
	}
	issues := jwt.CreateValidationResults()
	pushed.Mappings.Validate(issues)
	if issues.IsBlocking(false) {
		return nil
	}
	names := accounthash.Names{Own: pushed.Subject}
	var wrong []error
	for source, destinations := range pushed.Mappings {
		if err := checkMapping(names, string(source), destinations); err != nil {
			wrong = append(wrong, fmt.Errorf("mapping %q: %w", source, err))
		}
	}
	if len(wrong) > 0 {
		return &auth.DocumentError{Account: pushed.Subject, Invalid: true, Err: errors.Join(wrong...)}
	}
	return nil
}

func checkMapping(names accounthash.Names, source string, weighted []jwt.WeightedMapping) error {
	source, err := names.Replace(source)
	if err != nil {
		return err
	}
	var destinations []mapping.Destination
	for _, w := range weighted {
		name, err := names.Replace(string(w.Subject))
		if err != nil {
			return err
		}
		destination := mapping.Destination{Subject: name, Weight: int(w.GetWeight()), Cluster: w.Cluster}
		destinations = append(destinations, destination)
	}
	_, err = mapping.New(source, destinations)
	return err
}
