package postgres

import (
	"errors"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Codes of errors (SQLSTATE).
const (
	invalidPassword       = "28P01"
	invalidAuthorization  = "28000"
	databaseMissing       = "3D000"
	insufficientPrivilege = "42501"
	tableMissing          = "42P01"
	unknownParameter      = "42704"
	featureMissing        = "0A000"
	divisionByZero        = "22012"
	diskFull              = "53100"
	readOnlyTransaction   = "25006"
	transactionAborted    = "25P02"
	serializationFailure  = "40001"
	deadlock              = "40P01"
	dataCorrupted         = "XX001"
	indexCorrupted        = "XX002"
)

// code returns the server's SQLSTATE, or "" for another error.
func code(err error) string {
	if e, ok := errors.AsType[*pgconn.PgError](err); ok {
		return e.Code
	}
	return ""
}

// unknownSetting reports whether a server refused an unknown setting.
func unknownSetting(err error) bool {
	c := code(err)
	return c == unknownParameter || c == featureMissing
}

// fault classifies an error.
func fault(err error) rowstore.Fault {
	switch c := code(err); c {
	case "", databaseMissing, invalidPassword, invalidAuthorization:
		return rowstore.Unavailable
	case divisionByZero:
		return rowstore.Unmatched
	case tableMissing:
		return rowstore.NoTable
	case diskFull:
		return rowstore.Full
	case readOnlyTransaction:
		return rowstore.ReadOnly
	case serializationFailure, deadlock:
		return rowstore.RolledBack
	case dataCorrupted, indexCorrupted:
		return rowstore.Corrupt
	default:
		// Connections (08), resources (53), an operator's intervention (57), and errors of the system (58).
		switch c[:2] {
		case "08", "53", "57", "58":
			return rowstore.Unavailable
		}
		return rowstore.Unknown
	}
}

// advice returns a remedy to append to an error's text.
func advice(err error) string {
	if strings.Contains(err.Error(), "server is in standby mode") { // pgx has no value for this error
		return "; to read from a standby with a command, add target_session_attrs=any to dsn"
	}
	switch code(err) {
	case databaseMissing:
		return "; run CREATE DATABASE; the tables are created automatically"
	case insufficientPrivilege:
		return "; the user needs CREATE on the schema once, then SELECT, INSERT, UPDATE and DELETE on the tables. " +
			"A command that only reads needs only SELECT"
	case invalidPassword, invalidAuthorization:
		return "; check user and password in dsn, and the server's pg_hba.conf"
	}
	return ""
}
