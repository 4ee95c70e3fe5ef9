package auth_test

import (
	"context"
	"crypto/subtle"
	"fmt"
	"log"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/host"
	"github.com/trellismq/trellis/sdk/option"
)

// Door is a driver that admits one user.
type Door struct{}

func (Door) Describe() auth.Description {
	return auth.Description{
		Name: "door", Summary: "admits ann",
		Reads: []auth.AttemptField{auth.ReadsUser, auth.ReadsPassword}, // other fields arrive empty
	}
}

func (Door) Open(context.Context, *option.Settings, host.Host) (auth.Authenticator, error) {
	return door{}, nil
}

type door struct {
	auth.NoAccounts
	auth.NoTick
}

func (door) Authenticate(_ context.Context, attempt *auth.Attempt) (auth.Verdict, error) {
	switch {
	case attempt.User != "ann":
		return auth.Verdict{Outcome: auth.NotMine}, nil // the next driver decides
	case subtle.ConstantTimeCompare([]byte(attempt.Password), []byte("open sesame")) != 1:
		return auth.Verdict{Outcome: auth.Reject, Detail: "wrong password"}, nil
	}
	return auth.Verdict{Outcome: auth.Accept, Identity: &auth.Identity{User: "ann", Key: "ann"}}, nil
}

func (door) Close(context.Context) error { return nil }

// A complete authenticator, called as the broker calls it.
func Example() {
	ctx := context.Background()
	var driver auth.Driver = Door{}
	authenticator, err := driver.Open(ctx, nil, nil)
	if err != nil {
		log.Fatal(err)
	}
	defer authenticator.Close(ctx)

	for _, attempt := range []*auth.Attempt{{User: "ann", Password: "open sesame"}, {User: "ann"}, {User: "bob"}} {
		verdict, err := authenticator.Authenticate(ctx, attempt)
		if err != nil {
			log.Fatal(err)
		}
		fmt.Println(attempt.User, verdict.Outcome)
	}
	// Output:
	// ann accept
	// ann reject
	// bob not mine
}
