package pipeline

import (
	"time"

	"github.com/trellismq/trellis/internal/base/budget"
	"github.com/trellismq/trellis/internal/base/rejection"
	"github.com/trellismq/trellis/sdk/transform"
)

const (
	// StepBytes is the output after which a batch is interrupted, so that its results can be delivered and freed.
	StepBytes = 4 << 20
	// smallOutput is the most that output may exceed input without being charged.
	smallOutput = 64 << 10
	// maxReusedAnswer is the size of the largest answer whose memory serves another call.
	maxReusedAnswer = 1 << 20
)

// tenantCode is a transformer that may belong to a tenant.
type tenantCode interface {
	// Tenant returns "" for a transform of the operator, which has a budget only if a consumer names it.
	Tenant() (account string, budget *budget.Account)
}

// Tenant returns the account that has deployed the stage and pays for it, or "" and nil. A tenant's stage may block
// for long, whatever its Timeout, so it must run on a goroutine that serves only that account.
func (s *Stage) Tenant() (string, *budget.Account) {
	if code, ok := s.Transformer.(tenantCode); ok {
		return code.Tenant()
	}
	return "", nil
}

// BeginStep empties an answer for a call that may yield.
func BeginStep(answer *transform.Answer) {
	Recycle(answer)
	answer.SetLimit(StepBytes, time.Time{})
}

// Recycle empties an answer, and frees its memory if that is large.
func Recycle(answer *transform.Answer) {
	if answer.Size() > maxReusedAnswer {
		*answer = transform.Answer{}
	}
	answer.Reset()
}

// Handled returns how many messages of a batch of n a call has dealt with. The others need another call.
func Handled(answer *transform.Answer, n int) int {
	if answer.Yielded() {
		return min(answer.Answered(), n)
	}
	return n
}

// ChargeOutput reserves the memory by which the results of a tenant's stage exceed their messages. The charge covers
// the inputs before end. If the budget refuses, the messages fail with that error.
func (s *Stage) ChargeOutput(c *Charges, end int, messages []transform.Message, answer *transform.Answer) error {
	bytes := int64(answer.Size())
	if bytes <= smallOutput {
		return nil
	}
	_, account := s.Tenant()
	bytes -= messagesSize(messages)
	if account == nil || bytes <= smallOutput {
		return nil
	}
	err := account.Reserve(bytes)
	if err != nil {
		*answer = transform.Answer{}
		FailRest(answer, len(messages), rejection.Unavailable.Because(err.Error()))
		return err
	}
	*c = append(*c, charge{account, bytes, end})
	return nil
}

// Charges are the reservations for outputs that are not delivered yet.
type Charges []charge

type charge struct {
	account *budget.Account
	bytes   int64
	end     int
}

// Release returns the memory of the charges that cover only inputs before end.
func (c *Charges) Release(end int) {
	kept := (*c)[:0]
	for _, held := range *c {
		if held.end <= end {
			held.account.Release(held.bytes)
		} else {
			kept = append(kept, held)
		}
	}
	*c = kept
}
