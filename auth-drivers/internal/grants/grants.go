package grants

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/internal/base/accounthash"
	"github.com/trellismq/trellis/sdk/auth"
)

// knownTypes are the connection types that the server supports.
var knownTypes = []auth.ConnectionType{
	auth.Standard, auth.WebSocket, auth.Leafnode, auth.LeafnodeWS, auth.MQTT, auth.MQTTWS, auth.InProcess, auth.Module,
}

// ErrTypes means that the claims restrict connection types, but list only unknown ones.
var ErrTypes = errors.New("none of the allowed connection types is known")

// Terms converts the permissions and restrictions of claims.
func Terms(granted *jwt.UserPermissionLimits) (*auth.Terms, error) {
	if err := CheckDenials(granted.Permissions); err != nil {
		return nil, err
	}
	terms := &auth.Terms{Permissions: Permissions(granted.Permissions)}
	r := &terms.Restrictions
	r.ProxyRequired = granted.ProxyRequired
	for _, allowed := range granted.AllowedConnectionTypes {
		if t := auth.ConnectionType(strings.ToUpper(allowed)); slices.Contains(knownTypes, t) {
			r.ConnectionTypes = append(r.ConnectionTypes, t)
		}
	}
	if len(granted.AllowedConnectionTypes) > 0 && r.ConnectionTypes == nil {
		return nil, ErrTypes
	}
	for _, text := range granted.Src {
		network, err := parseNetwork(text)
		if err != nil {
			return nil, fmt.Errorf("source network: %w", err)
		}
		r.Sources = append(r.Sources, network)
	}
	for _, hours := range granted.Times {
		start, err := parseTimeOfDay(hours.Start)
		if err != nil {
			return nil, err
		}
		end, err := parseTimeOfDay(hours.End)
		if err != nil {
			return nil, err
		}
		r.Times = append(r.Times, auth.TimeRange{Start: start, End: end})
	}
	if granted.Locale != "" {
		var err error
		r.Location, err = time.LoadLocation(granted.Locale)
		if err != nil {
			return nil, fmt.Errorf("time zone: %w", err)
		}
	}
	return terms, nil
}

// CheckDenials refuses an account hash function in a deny list. Permissions take it for a literal token, so the entry
// would deny nothing.
func CheckDenials(p jwt.Permissions) error {
	_, err := accounthash.Names{}.ReplaceAll(slices.Concat(p.Pub.Deny, p.Sub.Deny))
	return err
}

// parseNetwork reads every CIDR form that the validation of claims accepts, IPv4-mapped networks included.
func parseNetwork(text string) (netip.Prefix, error) {
	_, network, err := net.ParseCIDR(text)
	if err != nil {
		return netip.Prefix{}, err
	}
	return netip.ParsePrefix(network.String())
}

// parseTimeOfDay reads every form that the validation of claims accepts, such as 8:00:00. Fractions are ignored.
func parseTimeOfDay(text string) (auth.TimeOfDay, error) {
	if t, err := time.Parse(time.TimeOnly, text); err == nil {
		text = t.Format(time.TimeOnly)
	}
	return auth.ParseTimeOfDay(text)
}

// Permissions converts the permissions of claims. It returns nil if they are empty.
func Permissions(p jwt.Permissions) *auth.Permissions {
	if p.Pub.Empty() && p.Sub.Empty() && p.Resp == nil {
		return nil
	}
	converted := &auth.Permissions{
		Publish: auth.Subjects{
			Allow: validEntries(p.Pub.Allow, auth.ValidatePublish),
			Deny:  validEntries(withoutQueues(p.Pub.Deny), auth.ValidatePublish),
		},
		Subscribe: auth.Subjects{
			Allow: validEntries(p.Sub.Allow, auth.ValidateSubscribe),
			Deny:  validEntries(p.Sub.Deny, auth.ValidateSubscribe),
		},
	}
	if p.Resp != nil {
		converted.Responses = &auth.Responses{Max: p.Resp.MaxMsgs, Expires: p.Resp.Expires}
	}
	return converted
}

// validEntries drops entries that pass the validation of claims but are invalid subjects, such as a.>.b. It returns nil
// for an empty list, and an empty non-nil list if every entry is dropped.
func validEntries(list []string, validate func(string) error) []string {
	if len(list) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool { return validate(entry) != nil })
}

// withoutQueues reduces entries of the form "subject queue" to their subjects, so that a publish denial with a queue
// group still denies.
func withoutQueues(list []string) []string {
	list = slices.Clone(list)
	for i, entry := range list {
		if auth.ValidatePublish(entry) != nil && auth.ValidateSubscribe(entry) == nil {
			list[i] = strings.Fields(entry)[0]
		}
	}
	return list
}

// Unix converts a time in claims. It returns the zero time for 0.
func Unix(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}

// Earlier returns the earlier of two times. The zero time means never.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
