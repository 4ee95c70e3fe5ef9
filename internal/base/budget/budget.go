package budget

import (
	"container/list"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// Limits are the sizes of one account's budget. 0 means no limit.
type Limits struct {
	Memory int64 // in bytes
	CPU    int64 // in percent of one core
	// Shared also limits the memory to what is left of [Server.AccountsCapacity].
	Shared bool
}

// Table holds the budgets of one server's accounts.
type Table struct {
	server Server

	mu       sync.Mutex // guards the fields below
	limitsOf func(account string) Limits
	accounts map[string]*Account
	// departed has the forgotten accounts whose budgets are still in use.
	departed map[string]*Account
}

// Account is the budget of one account on one server. It is safe for concurrent use.
type Account struct {
	name   string
	server *Server
	origin time.Time // of paidUntil

	compiling chan struct{} // held during Payer.Compile

	maxMemory, maxCPU atomic.Int64
	memory, refusals  atomic.Int64
	share             Share // follows memory
	shared            atomic.Bool
	inFlight          atomic.Int64 // the part of memory that AddInFlight has taken
	cpuTime           atomic.Int64 // in nanoseconds
	paidUntil         atomic.Int64 // when the CPU time used so far will have been earned, in nanoseconds

	turns   turnQueue
	buffers storeQueues
	idle    list.List // of *Idle; guarded by idleList.mu
}

// Usage is a snapshot of a budget, for monitoring.
type Usage struct {
	Limits   Limits
	Memory   int64
	CPUTime  time.Duration
	Debt     time.Duration
	Refusals int64 // of memory
}

// Server returns the budget of the whole server. It is nil for a nil table.
func (t *Table) Server() *Server {
	if t == nil {
		return nil
	}
	return &t.server
}

// Of returns the budget of an account. It stays valid across changes of the limits.
func (t *Table) Of(name string) *Account {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	delete(t.departed, name)
	if account := t.accounts[name]; account != nil {
		return account
	}
	account := &Account{name: name, server: &t.server, compiling: make(chan struct{}, 1), origin: time.Now()}
	account.share.Pool = &t.server.Accounts
	if t.limitsOf != nil {
		account.setLimits(t.limitsOf(name))
	}
	if t.accounts == nil {
		t.accounts = make(map[string]*Account)
		t.departed = make(map[string]*Account)
		t.server.overdraft = make(chan struct{}, 1)
		t.server.scratchQueue = make(chan struct{}, 1)
		t.server.scratchFreed = make(chan struct{}, 1)
	}
	t.accounts[name] = account
	return account
}

// Operator returns the budget for the instances that the operator's scripts keep for accounts. It shares the accounts'
// capacity, and is not among their Usage.
func (t *Table) Operator() *Account {
	operator := &Account{server: &t.server}
	operator.share.Pool = &t.server.Accounts
	t.server.operator.CompareAndSwap(nil, operator)
	return t.server.operator.Load()
}

// Forget drops the budget of an account that has been removed. If memory or a debt of CPU time is still charged to it,
// a later call of Forget or Usage drops it.
func (t *Table) Forget(name string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if account := t.accounts[name]; account != nil {
		t.departed[name] = account
		t.dropDepartedLocked()
	}
}

func (t *Table) dropDepartedLocked() {
	for name, account := range t.departed {
		if account.memory.Load() == 0 && account.Debt() <= 0 {
			delete(t.accounts, name)
			delete(t.departed, name)
		}
	}
}

// SetLimits replaces the limits of all accounts, present and future. Memory that is already reserved stays reserved.
func (t *Table) SetLimits(limitsOf func(account string) Limits) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limitsOf = limitsOf
	for name, account := range t.accounts {
		account.setLimits(limitsOf(name))
	}
}

// Usage returns the use of every budget, by account.
func (t *Table) Usage() map[string]Usage {
	if t == nil {
		return nil
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.dropDepartedLocked()
	all := make(map[string]Usage, len(t.accounts))
	for name, account := range t.accounts {
		all[name] = Usage{
			Limits:   Limits{Memory: account.memoryLimit(), CPU: account.maxCPU.Load()},
			Memory:   account.memory.Load(),
			CPUTime:  time.Duration(account.cpuTime.Load()),
			Debt:     account.Debt(),
			Refusals: account.refusals.Load(),
		}
	}
	return all
}

func (a *Account) setLimits(limits Limits) {
	a.maxMemory.Store(limits.Memory)
	a.shared.Store(limits.Shared)
	previous := a.maxCPU.Swap(limits.CPU)
	if previous != limits.CPU {
		a.forgiveDebt()
	}
}

// IsRefusal reports whether err is a [MemoryError] or a [CPUError].
func IsRefusal(err error) bool {
	return errors.As(err, new(*MemoryError)) || errors.As(err, new(*CPUError))
}
