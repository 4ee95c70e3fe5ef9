package mysql

import (
	"errors"

	"github.com/go-sql-driver/mysql"

	"github.com/trellismq/trellis/storage-drivers/sql/internal/rowstore"
)

// Numbers of errors.
const (
	diskFull             = 1021
	tableCorrupt         = 1034
	tooManyConnections   = 1040
	databaseDenied       = 1044
	accessDenied         = 1045
	databaseMissing      = 1049
	tableExists          = 1050
	serverShutdown       = 1053
	unknownConnection    = 1094
	tableFull            = 1114
	commandDenied        = 1142
	tableMissing         = 1146
	unknownVariable      = 1193
	tableCrashed         = 1194
	tooManyOfUser        = 1203
	lockTimeout          = 1205
	deadlock             = 1213
	userLimitReached     = 1226
	subqueryNotScalar    = 1242
	readOnlyServer       = 1290
	readOnlyTransaction  = 1792
	readOnlyMode         = 1836
	connectionWasKilled  = 1927
	errorOfStorageEngine = 1030
	queryInterrupted     = 1317
)

// number returns the server's error number, or 0 for another error.
func number(err error) uint16 {
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return e.Number
	}
	return 0
}

// fault classifies an error.
func fault(err error) rowstore.Fault {
	switch number(err) {
	case diskFull, tableFull:
		return rowstore.Full
	case readOnlyServer, readOnlyTransaction, readOnlyMode:
		return rowstore.ReadOnly
	case lockTimeout, deadlock:
		return rowstore.RolledBack
	case subqueryNotScalar:
		return rowstore.Unmatched
	case tableMissing:
		return rowstore.NoTable
	case tableExists:
		return rowstore.Exists
	case tableCorrupt, tableCrashed:
		return rowstore.Corrupt
	case 0, databaseDenied, accessDenied, databaseMissing, tooManyConnections, serverShutdown, connectionWasKilled,
		errorOfStorageEngine, queryInterrupted:
		return rowstore.Unavailable
	default:
		return rowstore.Unknown
	}
}

// advice returns a remedy to append to an error's text.
func advice(err error) string {
	switch number(err) {
	case databaseMissing:
		return "; run CREATE DATABASE; the tables are created automatically"
	case databaseDenied, commandDenied:
		return "; the user needs CREATE and CREATE VIEW at the first start, and always SELECT, INSERT, UPDATE and " +
			"DELETE"
	case accessDenied:
		return "; check user and password in dsn"
	}
	return ""
}

// crowdedError is the refusal of a connection because the database has too many.
type crowdedError struct{ error }

func (e crowdedError) Unwrap() error { return e.error }

// TooManyConnections tells a standby that its login may be right.
func (crowdedError) TooManyConnections() {}

// markCrowded returns a crowdedError for such a refusal, and any other error as it is.
func markCrowded(err error) error {
	switch number(err) {
	case tooManyConnections, tooManyOfUser, userLimitReached:
		return crowdedError{err}
	}
	return err
}
