package grants

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/nats-io/jwt/v2"

	"github.com/trellismq/trellis/sdk/auth"
)

// knownTypes are the connection types that a server can tell apart.
var knownTypes = []auth.ConnectionType{
	auth.Standard, auth.WebSocket, auth.Leafnode, auth.LeafnodeWS, auth.MQTT, auth.MQTTWS, auth.InProcess,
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
		network, err := netip.ParsePrefix(text)
		if err != nil {
			return nil, fmt.Errorf("source network: %w", err)
		}
		r.Sources = append(r.Sources, network)
	}
	for _, hours := range granted.Times {
		start, err := auth.ParseTimeOfDay(hours.Start)
		if err != nil {
			return nil, err
		}
		end, err := auth.ParseTimeOfDay(hours.End)
		if err != nil {
			return nil, err
		}
		r.Times = append(r.Times, auth.TimeRange{Start: start, End: end})
	}
	if granted.Locale != "" {
		var err error
		if r.Location, err = time.LoadLocation(granted.Locale); err != nil {
			return nil, fmt.Errorf("location of the times: %w", err)
		}
	}
	return terms, nil
}

// Permissions puts the permissions of claims in the terms of the contract; nil when
// they say nothing.
func Permissions(p jwt.Permissions) *auth.Permissions {
	if p.Pub.Empty() && p.Sub.Empty() && p.Resp == nil {
		return nil
	}
	made := &auth.Permissions{
		Publish:   auth.Subjects{Allow: entries(p.Pub.Allow), Deny: entries(p.Pub.Deny)},
		Subscribe: auth.Subjects{Allow: entries(p.Sub.Allow), Deny: entries(p.Sub.Deny)},
	}
	if p.Resp != nil {
		made.Responses = &auth.Responses{Max: p.Resp.MaxMsgs, Expires: p.Resp.Expires}
	}
	return made
}

// entries is a list without what valid claims may hold and is no subject, such as a.>.b.
// An empty list is none; one of which nothing is left is still a list.
func entries(list []string) []string {
	if len(list) == 0 {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(list), func(entry string) bool { return auth.ValidateSubscribe(entry) != nil })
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
