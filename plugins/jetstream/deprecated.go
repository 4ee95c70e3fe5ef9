package jetstream

// Complaint is the former name of [HealthIssue].
//
// Deprecated: Use HealthIssue.
type Complaint = HealthIssue

// Resting is the former name of [UnservedAccount]. It remains the defined type because a released signature in another
// package names it, which API checks compare by name.
//
// Deprecated: Use UnservedAccount.
type Resting struct{ account *account }

// Rest is the former name of [JetStream.OpenUnserved].
//
// Deprecated: Use OpenUnserved.
func (js *JetStream) Rest(name string, l AccountLimits) *UnservedAccount {
	return js.OpenUnserved(name, l)
}

// InForce is the former name of [JetStream.CurrentSettings].
//
// Deprecated: Use CurrentSettings.
func (js *JetStream) InForce() Settings { return js.CurrentSettings() }
