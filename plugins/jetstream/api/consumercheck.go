package api

import (
	"errors"
	"strconv"
	"strings"
	"time"

	"github.com/trellismq/trellis/core/subject"
	"github.com/trellismq/trellis/internal/base/reserved"
)

// Limits of a consumer's configuration.
const (
	maxPriorityGroup       = 16
	smallestHeartbeat      = 100 * time.Millisecond
	smallestRequestExpires = time.Millisecond
)

// Check validates a completed configuration. It returns the first error, in the order that the API defines.
func (c *ConsumerConfig) Check(place *ConsumerPlace) error {
	for _, check := range []func(*ConsumerConfig, *ConsumerPlace) error{
		(*ConsumerConfig).checkNames,
		(*ConsumerConfig).checkReplicas,
		(*ConsumerConfig).checkTimers,
		(*ConsumerConfig).checkFlowControlAcks,
		(*ConsumerConfig).checkRetries,
		(*ConsumerConfig).checkMode,
		(*ConsumerConfig).checkLimits,
		(*ConsumerConfig).checkDirect,
		(*ConsumerConfig).checkFilters,
		(*ConsumerConfig).checkStart,
		(*ConsumerConfig).checkRest,
		(*ConsumerConfig).checkPriority,
		(*ConsumerConfig).checkForward,
	} {
		if err := check(c, place); err != nil {
			return err
		}
	}
	return nil
}

func (c *ConsumerConfig) checkNames(*ConsumerPlace) error {
	switch {
	case c.Name != "" && !ValidName(c.Name):
		return ErrStreamInvalidConfig.With(`consumer name can not contain '.', '*', '>', '\', '/'`)
	case c.Durable != "" && !ValidName(c.Durable):
		return ErrStreamInvalidConfig.With(`consumer durable name can not contain '.', '*', '>', '\', '/'`)
	}
	return nil
}

func (c *ConsumerConfig) checkReplicas(place *ConsumerPlace) error {
	stream := max(place.Stream.Replicas, 1)
	switch {
	case c.Replicas > stream:
		return ErrConsumerReplicasExceedsStream
	case c.Replicas < 0:
		return ErrReplicasCountCannotBeNegative
	case place.Stream.Retention != LimitsRetention && c.Replicas != 0 && c.Replicas != stream:
		return ErrConsumerReplicasShouldMatchStream
	}
	return nil
}

func (c *ConsumerConfig) checkTimers(*ConsumerPlace) error {
	for _, d := range c.Backoff {
		if d < 0 {
			return ErrConsumerBackOffNegative
		}
	}
	if c.AckWait < 0 {
		return ErrConsumerAckWaitNegative
	}
	return nil
}

// checkFlowControlAcks checks consumers whose client acknowledges by responding to flow control.
func (c *ConsumerConfig) checkFlowControlAcks(*ConsumerPlace) error {
	switch {
	case c.AckPolicy != AckFlowControl:
	case !c.Push():
		return ErrConsumerAckFCRequiresPush
	case !c.FlowControl:
		return ErrConsumerAckFCRequiresFC
	case c.IdleHeartbeat != flowControlHeartbeat:
		return ErrStreamInvalidConfig.With("flow control ack policy heartbeat needs to be 1s")
	case c.MaxAckPending <= 0:
		return ErrConsumerAckFCRequiresMaxAckPending
	case c.AckWait != 0 || len(c.Backoff) > 0:
		return ErrConsumerAckFCRequiresNoAckWait
	case c.MaxDeliver > 0:
		return ErrConsumerAckFCRequiresNoMaxDeliver
	}
	return nil
}

func (c *ConsumerConfig) checkRetries(*ConsumerPlace) error {
	switch {
	case c.MaxDeliver != -1 && len(c.Backoff) > c.MaxDeliver:
		return ErrConsumerMaxDeliverBackoff
	case len(c.Description) > maxDescription:
		return ErrConsumerDescriptionTooLong.With(maxDescription)
	}
	return nil
}

// checkMode checks the options that only push or only pull consumers may have.
func (c *ConsumerConfig) checkMode(place *ConsumerPlace) error {
	if c.Push() {
		return c.checkPush(place)
	}
	switch {
	case c.AckPolicy == AckNone && place.Stream.Retention == WorkQueueRetention:
		return ErrConsumerPullRequiresAck
	case c.RateLimit > 0:
		return ErrConsumerPullWithRateLimit
	case c.IdleHeartbeat > 0:
		return ErrConsumerHBRequiresPush
	case c.FlowControl:
		return ErrConsumerFCRequiresPush
	case c.MaxRequestExpires != 0 && c.MaxRequestExpires < smallestRequestExpires:
		return ErrConsumerMaxRequestExpiresTooSmall
	case place.MaxRequestBatch > 0 && c.MaxRequestBatch > place.MaxRequestBatch:
		return ErrConsumerMaxRequestBatchExceeded.With(place.MaxRequestBatch)
	}
	return nil
}

func (c *ConsumerConfig) checkPush(place *ConsumerPlace) error {
	switch {
	case subject.HasWildcard(c.DeliverSubject):
		return ErrConsumerDeliverToWildcards
	case !validSubject(c.DeliverSubject), reserved.NoDestination([]byte(c.DeliverSubject)):
		return ErrConsumerInvalidDeliverSubject
	}
	for _, taken := range place.Stream.Subjects {
		if subject.SubsetOf(c.DeliverSubject, taken) {
			return ErrConsumerDeliverCycle
		}
	}
	switch {
	case c.MaxWaiting != 0:
		return ErrConsumerPushMaxWaiting
	case c.MaxAckPending > 0 && c.AckPolicy == AckNone:
		return ErrConsumerMaxPendingAckPolicyRequired
	case c.IdleHeartbeat > 0 && c.IdleHeartbeat < smallestHeartbeat:
		return ErrConsumerSmallHeartbeat
	}
	return nil
}

func (c *ConsumerConfig) checkLimits(place *ConsumerPlace) error {
	limits := &place.Stream.ConsumerLimits
	for _, limit := range []int{place.MaxAckPending, limits.MaxAckPending} {
		if limit > 0 && c.MaxAckPending > limit {
			return ErrConsumerMaxPendingAckExcess.With(limit)
		}
	}
	if limit := limits.InactiveThreshold; limit > 0 && c.InactiveThreshold > limit {
		return ErrConsumerInactiveThresholdExcess.With(limit)
	}
	return nil
}

func (c *ConsumerConfig) checkDirect(*ConsumerPlace) error {
	switch {
	case !c.Direct:
	case !c.Push():
		return ErrConsumerDirectRequiresPush
	case c.Durable != "":
		return ErrConsumerDirectRequiresEphemeral
	}
	return nil
}

func (c *ConsumerConfig) checkFilters(*ConsumerPlace) error {
	if c.FilterSubject != "" && len(c.FilterSubjects) > 0 {
		return ErrConsumerDuplicateFilterSubjects
	}
	errInvalid := ErrStreamInvalidConfig.With("invalid subject")
	if c.FilterSubject != "" && !validSubject(c.FilterSubject) {
		return errInvalid
	}
	var filters subject.Tree[string]
	for _, filter := range c.FilterSubjects {
		if filter == "" {
			return ErrConsumerEmptyFilter
		}
		if !validSubject(filter) {
			return errInvalid
		}
		if _, twice := filters.Get(filter); twice {
			return ErrConsumerOverlappingSubjectFilters
		}
		filters.Set(filter, filter)
	}
	for _, filter := range c.FilterSubjects {
		if !filters.Covering(filter, func(other string) bool { return other == filter }) {
			return ErrConsumerOverlappingSubjectFilters
		}
	}
	return nil
}

// checkStart checks that exactly the start options that the deliver policy needs are set.
func (c *ConsumerConfig) checkStart(*ConsumerPlace) error {
	policy := [...]string{
		"all", "last", "new", "by start sequence", "by start time", "last per subject",
	}[c.DeliverPolicy]
	wrong := func(option, state string) error {
		return ErrConsumerInvalidPolicy.With("consumer delivery policy is deliver " + policy + ", but optional " +
			option + " is " + state)
	}
	const missing, extra = "not set", "also set"
	switch bySequence, byTime := c.DeliverPolicy == DeliverByStartSequence, c.DeliverPolicy == DeliverByStartTime; {
	case bySequence && c.StartSequence == 0:
		return wrong("start sequence", missing)
	case byTime && c.StartTime == nil:
		return wrong("start time", missing)
	case byTime && c.StartSequence != 0:
		return wrong("start start sequence", extra) // sic: clients expect this text
	case !bySequence && c.StartSequence != 0:
		return wrong("start sequence", extra)
	case !byTime && c.StartTime != nil:
		return wrong("start time", extra)
	case c.DeliverPolicy == DeliverLastPerSubject && len(c.Filters()) == 0:
		return wrong("filter subject", missing)
	}
	return nil
}

func (c *ConsumerConfig) checkRest(*ConsumerPlace) error {
	if _, err := c.SampleRate(); err != nil {
		return err
	}
	size := 0
	for key, value := range c.Metadata {
		size += len(key) + len(value)
	}
	switch {
	case c.FlowControl && c.IdleHeartbeat == 0:
		return ErrConsumerWithFlowControlNeedsHeartbeats
	case c.Durable != "" && c.Name != "" && c.Durable != c.Name:
		return ErrConsumerCreateDurableAndNameMismatch
	case size > maxMetadata:
		return ErrConsumerMetadataLength.With("128KB")
	}
	return nil
}

// SampleRate returns the percentage of acknowledgements that are reported.
func (c *ConsumerConfig) SampleRate() (int, error) {
	if c.SampleFreq == "" {
		return 0, nil
	}
	rate, err := strconv.Atoi(strings.TrimSuffix(c.SampleFreq, "%"))
	if err == nil && rate < 0 {
		err = errors.New("it must not be negative")
	}
	if err != nil {
		return 0, ErrConsumerInvalidSampling.With(err)
	}
	return rate, nil
}

func (c *ConsumerConfig) checkPriority(*ConsumerPlace) error {
	if c.PriorityPolicy == PriorityNone {
		switch {
		case len(c.PriorityGroups) > 0:
			return ErrConsumerPriorityGroupWithPolicyNone
		case c.PriorityTimeout != 0:
			return ErrConsumerPinnedTTLWithPolicyNone
		}
		return nil
	}
	switch {
	case c.Push():
		return ErrConsumerPushWithPriorityGroup
	case len(c.PriorityGroups) == 0:
		return ErrConsumerPriorityPolicyWithoutGroup
	}
	for _, group := range c.PriorityGroups {
		if group == "" {
			return ErrConsumerEmptyGroupName
		}
		if !ValidPriorityGroup(group) {
			return ErrConsumerInvalidGroupName
		}
	}
	return nil
}

// ValidPriorityGroup reports whether a priority group can have this name.
func ValidPriorityGroup(name string) bool {
	const symbols = "/_=-"
	for _, r := range name {
		if !(r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune(symbols, r)) {
			return false
		}
	}
	return name != "" && len(name) <= maxPriorityGroup
}
