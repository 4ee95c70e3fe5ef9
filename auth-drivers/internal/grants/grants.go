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

	"github.com/trellismq/trellis/sdk/auth"
)

// knownTypes are the connection types that a server can tell apart.
var knownTypes = []auth.ConnectionType{
	auth.Standard, auth.WebSocket, auth.Leafnode, auth.LeafnodeWS, auth.MQTT, auth.MQTTWS, auth.InProcess, auth.Module,
}

// ErrTypes: connection types are named, and none of them is known.
var ErrTypes = errors.New("none of the allowed connection types is known")

// Terms are the permissions and restrictions of claims.
func Terms(granted *jwt.UserPermissionLimits) (*auth.Terms, error) {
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
		if r.Location, err = time.LoadLocation(granted.Locale); err != nil {
			return nil, fmt.Errorf("time zone: %w", err)
		}
	}
	return terms, nil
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

// Permissions puts the permissions of claims in the terms of the contract; nil when
// they say nothing.
func Permissions(p jwt.Permissions) *auth.Permissions {
	if p.Pub.Empty() && p.Sub.Empty() && p.Resp == nil {
		return nil
	}
	made := &auth.Permissions{
		Publish: auth.Subjects{
			Allow: entries(p.Pub.Allow, auth.ValidatePublish),
			Deny:  entries(withoutQueues(p.Pub.Deny), auth.ValidatePublish),
		},
		Subscribe: auth.Subjects{
			Allow: entries(p.Sub.Allow, auth.ValidateSubscribe), Deny: entries(p.Sub.Deny, auth.ValidateSubscribe),
		},
	}
	if p.Resp != nil {
		made.Responses = &auth.Responses{Max: p.Resp.MaxMsgs, Expires: p.Resp.Expires}
	}
	return made
}

// entries is a list without what valid claims may hold and is no subject, such as a.>.b.
// An empty list is none; one of which nothing is left is still a list.
func entries(list []string, validate func(string) error) []string {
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

// Unix is a time of claims, in which 0 is none.
func Unix(seconds int64) time.Time {
	if seconds == 0 {
		return time.Time{}
	}
	return time.Unix(seconds, 0)
}

// Earlier returns the earlier one of two times, of which zero means never.
func Earlier(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}
