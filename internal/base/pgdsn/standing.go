package pgdsn

import "strconv"

// Standing is the place of a host in its replication.
type Standing struct {
	Standby bool
	// Timeline rises when a standby is promoted. It is 0 for a standby, and if it is unknown.
	Timeline uint64
}

// ReadStanding asks a host for its standing. query runs a statement there, and returns its single value as text.
func ReadStanding(query func(statement string) (string, error)) (s Standing, err error) {
	inRecovery, err := query("SELECT pg_is_in_recovery()")
	if err != nil {
		return s, err
	}
	s.Standby, err = strconv.ParseBool(inRecovery)
	if err != nil || s.Standby {
		return s, err
	}
	// The name of a WAL file begins with its timeline. Servers that only speak the protocol have none.
	if digits, err := query("SELECT left(pg_walfile_name(pg_current_wal_lsn()), 8)"); err == nil {
		s.Timeline, _ = strconv.ParseUint(digits, 16, 32) // 0 means unknown
	}
	return s, nil
}
