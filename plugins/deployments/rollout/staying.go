package rollout

import "github.com/trellismq/trellis/plugins/host/observe"

// recoveryMessages is the number of messages with few failures after which a version counts as healthy.
const recoveryMessages = 100

// stayingVersion is a failing version that is not rolled back.
type stayingVersion struct {
	instance Instance
	reason   string
	baseline observe.Verdicts
}

// Failing returns, by key, why each failing version is not rolled back. That ends with another version, or when it
// fails on less than the policy's share of its messages since the last call that has had enough of them.
func (m *Manager) Failing() map[string]string {
	m.forgetReplaced()
	reasons := make(map[string]string)
	for key, value := range m.staying.Range {
		s := value.(*stayingVersion)
		verdicts := s.instance.Verdicts()
		failed, total := verdicts.Failed-s.baseline.Failed, verdicts.Total()-s.baseline.Total()
		switch {
		case total < recoveryMessages:
		case float64(failed) < m.RollbackPolicy().Share*float64(total):
			m.staying.CompareAndDelete(key, s)
			continue
		default:
			m.staying.CompareAndSwap(key, s, &stayingVersion{s.instance, s.reason, verdicts})
		}
		reasons[key.(string)] = s.reason
	}
	return reasons
}

// forgetReplaced drops the versions that run no more.
func (m *Manager) forgetReplaced() {
	for key, value := range m.staying.Range {
		if e := m.entry(key.(string)); e == nil || e.instance != value.(*stayingVersion).instance {
			m.staying.CompareAndDelete(key, value)
		}
	}
}
