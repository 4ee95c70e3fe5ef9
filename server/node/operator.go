package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/nkeys"

	"github.com/trellismq/trellis/auth-drivers/jwt"
	"github.com/trellismq/trellis/core/broker"
	"github.com/trellismq/trellis/core/config"
	"github.com/trellismq/trellis/core/config/configured"
	"github.com/trellismq/trellis/internal/base/issuetime"
	"github.com/trellismq/trellis/internal/base/version"
)

// ReadOperators reads the operator JWTs of a configuration.
func ReadOperators(o *config.Options) ([]*jwt.Operator, error) {
	var operators []*jwt.Operator
	for _, source := range o.Operator.JWTs {
		operator, err := jwt.ReadOperator(source)
		if err != nil {
			return nil, err
		}
		operators = append(operators, operator)
	}
	return operators, nil
}

// resolveOperatorMode refuses options that conflict with operator mode, and fills in those that the operator JWTs
// imply.
func resolveOperatorMode(o *config.Options) error {
	if o.Operator.DefaultSentinel != "" && len(o.Operator.JWTs) == 0 {
		return errors.New("default sentinel requires operators and accounts")
	}
	operators, err := ReadOperators(o)
	if err != nil {
		return err
	}
	if err := applyOperatorDefaults(o, operators); err != nil {
		return err
	}
	if !configured.OperatorMode(o) {
		return nil
	}
	rules := []func(*config.Options) error{checkResolver, checkNoStaticAccounts, checkPinnedAccounts, checkSentinel}
	for _, rule := range rules {
		if err := rule(o); err != nil {
			return err
		}
	}
	return nil
}

// applyOperatorDefaults takes the system account and the account server URL from the operator JWT if they are not
// configured.
func applyOperatorDefaults(o *config.Options, operators []*jwt.Operator) error {
	for _, operator := range operators {
		if err := checkServerVersion(operator); err != nil {
			return err
		}
		if operator.SystemAccount == "" {
			continue
		}
		if o.System.Account == "" && len(operators) == 1 {
			o.System.Account = operator.SystemAccount
		}
		if o.System.Account != operator.SystemAccount {
			return errors.New("system_account in config and operator JWT must be identical")
		}
	}
	if o.Operator.Resolver == nil && len(operators) == 1 && operators[0].AccountServer != "" {
		o.Operator.Resolver = &config.Resolver{
			Type: config.ResolverURL, URL: strings.TrimSuffix(operators[0].AccountServer, "/") + "/accounts",
		}
	}
	return nil
}

// checkServerVersion refuses an operator that requires a newer server version.
func checkServerVersion(operator *jwt.Operator) error {
	wanted, _ := version.Parse(operator.ServerVersion)
	ours, _ := version.Parse(broker.NATSVersion)
	for i, part := range [...]string{"major", "minor", "update"} {
		if wanted[i] != ours[i] {
			if wanted[i] < ours[i] {
				return nil
			}
			return fmt.Errorf("operator %s expected %s version %d > server %s version %d",
				operator.Key, part, wanted[i], part, ours[i])
		}
	}
	return nil
}

func checkResolver(o *config.Options) error {
	r := o.Operator.Resolver
	switch {
	case r == nil:
		return errors.New("operators require an account resolver to be configured")
	case r.Type == config.ResolverURL && len(o.Operator.Preload) > 0:
		return errors.New("resolver preloads only available for writeable resolver types MEM/DIR/CACHE_DIR")
	case isDirResolver(r) && o.System.Account == "":
		return errors.New("using nats based account resolver - " +
			"the system account needs to be specified in configuration or the operator jwt")
	case isDirResolver(r) && len(o.Operator.JWTs) == 0:
		return errors.New("no operator key found")
	}
	return nil
}

func isDirResolver(r *config.Resolver) bool {
	return r.Type == config.ResolverFull || r.Type == config.ResolverCache
}

// checkNoStaticAccounts refuses a second source of accounts and users.
func checkNoStaticAccounts(o *config.Options) error {
	if len(o.Accounts) > 0 {
		return errors.New("operators do not allow Accounts to be configured directly")
	}
	if len(o.Operator.JWTs) > 0 && len(o.Operator.TrustedKeys) > 0 {
		return errors.New("conflicting options for 'TrustedKeys' and 'TrustedOperators'")
	}
	if a := o.Authorization; a != nil && len(a.Users) > 0 {
		return errors.New("operators do not allow users to be configured directly")
	}
	if a := o.Authorization; a != nil && a.Callout != nil {
		return errors.New("operators do not allow authorization callouts to be configured directly")
	}
	return nil
}

func checkPinnedAccounts(o *config.Options) error {
	for _, key := range o.Operator.PinnedAccounts {
		if !nkeys.IsValidAccountID(key) {
			return fmt.Errorf("pinned account key %q is not a valid public account nkey", key)
		}
	}
	return nil
}

func checkSentinel(o *config.Options) error {
	if o.Operator.DefaultSentinel == "" {
		return nil
	}
	return jwt.CheckSentinel(o.Operator.DefaultSentinel)
}

// setOperators records the operators that are in effect.
func (n *Node) setOperators(operators []*jwt.Operator) {
	n.operators = operators
	var documents []string
	for _, operator := range operators {
		documents = append(documents, operator.JWT)
	}
	n.monitor.SetOperators(documents)
}

func operatorKeys(operators []*jwt.Operator) (keys []string) {
	for _, operator := range operators {
		keys = append(keys, operator.Key)
	}
	slices.Sort(keys)
	return keys
}

// checkOperatorChange refuses a change of the option "operator" that does more than renew JWTs.
func (n *Node) checkOperatorChange(old, next *config.Options) error {
	sameSources := slices.Equal(old.Operator.JWTs, next.Operator.JWTs)
	if sameSources && n.operators == nil {
		return nil
	}
	active := n.operators // a running server does not need its old files
	if active == nil {
		operators, err := ReadOperators(old)
		if err != nil {
			return err
		}
		active = operators
	}
	operators, err := ReadOperators(next)
	if err != nil {
		return err
	}
	if !sameSources && !slices.Equal(operatorKeys(active), operatorKeys(operators)) {
		return errors.New("config reload not supported for TrustedOperators: " +
			"adding, removing or replacing an operator needs a restart")
	}
	for _, operator := range operators {
		if err := checkOperatorAge(operator, active, operators); err != nil {
			return err
		}
	}
	return nil
}

// checkOperatorAge refuses a JWT that is older than an active one which it replaces: that of the same operator, or of
// one that is not among all new ones. It could restore a withdrawn key, or the operator's former identity.
func checkOperatorAge(next *jwt.Operator, active, all []*jwt.Operator) error {
	if slices.ContainsFunc(active, func(o *jwt.Operator) bool { return o.JWT == next.JWT }) {
		return nil
	}
	for _, o := range active {
		isReplaced := o.Key == next.Key || !slices.Contains(operatorKeys(all), o.Key)
		if isReplaced && issuetime.Outdated(next.Issued.Unix(), o.Issued.Unix(), time.Now()) {
			return fmt.Errorf("the JWT of operator %s is older than the active one of %s: re-issue it, or restart",
				next.Key, o.Issued.UTC().Format(time.RFC3339))
		}
	}
	return nil
}
