package proto

import (
	"errors"
	"fmt"

	"github.com/trellismq/trellis/sdk/auth"
	"github.com/trellismq/trellis/sdk/proto/pluginpb"
)

// outcomes maps outcomes to their wire values. The numbers differ so that an unset outcome is an error, and not
// NotMine.
var outcomes = map[auth.Outcome]pluginpb.Verdict_Outcome{
	auth.NotMine: pluginpb.Verdict_NOT_MINE, auth.Accept: pluginpb.Verdict_ACCEPT, auth.Reject: pluginpb.Verdict_REJECT,
}

// errNoOutcome is the error for a verdict whose outcome is unset.
var errNoOutcome = errors.New("verdict has no outcome")

// EncodeVerdict encodes a verdict. If err is not nil, it encodes only the error and v.Account.
func EncodeVerdict(v *auth.Verdict, err error) *pluginpb.Verdict {
	if err != nil {
		return &pluginpb.Verdict{Failure: EncodeFailure(err), Account: v.Account}
	}
	return &pluginpb.Verdict{
		Outcome: outcomes[v.Outcome], Identity: encodeIdentity(v.Identity),
		Reason: pluginpb.Verdict_Reason(v.Reason), Detail: v.Detail, Account: v.Account,
		Missing: v.Missing, Notice: v.Notice,
	}
}

// DecodeVerdict is the reverse of EncodeVerdict.
func DecodeVerdict(m *pluginpb.Verdict) (auth.Verdict, error) {
	v := auth.Verdict{Account: m.GetAccount()}
	if err := DecodeFailure(m.GetFailure()); err != nil {
		return v, err
	}
	switch m.GetOutcome() {
	case pluginpb.Verdict_NOT_MINE:
		v.Outcome = auth.NotMine
	case pluginpb.Verdict_ACCEPT:
		v.Outcome = auth.Accept
	case pluginpb.Verdict_REJECT:
		v.Outcome = auth.Reject
	case pluginpb.Verdict_NONE:
		return v, errNoOutcome
	default:
		return v, fmt.Errorf("verdict has the unknown outcome %d", m.GetOutcome())
	}
	v.Identity = decodeIdentity(m.GetIdentity())
	v.Reason = auth.Reason(m.GetReason())
	v.Detail = m.GetDetail()
	v.Missing = m.GetMissing()
	v.Notice = m.GetNotice()
	return v, nil
}
