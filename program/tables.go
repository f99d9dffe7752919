package program

import (
	"context"
	"slices"

	"github.com/ringleader-dev/ringleader"
	"github.com/ringleader-dev/ringleader/checkpoints"
	"github.com/ringleader-dev/ringleader/program/internal/pyproc"
	"github.com/ringleader-dev/ringleader/worker/training"
)

var _ training.TableKeeper = (*keeper)(nil)

// TakeRows implements training.TableKeeper.
func (k *keeper) TakeRows(ctx context.Context, step ringleader.Step, rows []string, compare bool) (uint64, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.rows = &pyproc.RowsRequest{Step: uint64(step), Compare: compare, Attachments: pyproc.Attachments{Parts: rows}}
	var answer published
	err := k.change(ctx, k.rows, &answer)
	return answer.Hash, k.explain(err)
}

// HashTables implements training.TableKeeper.
func (k *keeper) HashTables(ctx context.Context) (uint64, error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	var answer published
	err := k.change(ctx, pyproc.HashTablesRequest{}, &answer)
	return answer.Hash, k.explain(err)
}

// forgetTables releases the first values of the tables in the process that has opened the program.
// A state has all their rows, so only a keeper without one needs them again.
func (p *Program) forgetTables() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if len(p.Tables) > 0 && !p.lacksTables {
		p.lacksTables = true
		p.forgetInOpener()
	}
}

// recallTables opens the program again if a keeper that begins with a state, which may be nil,
// needs first values that forgetTables has released.
func (p *Program) recallTables(ctx context.Context, st *checkpoints.OwnState) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	isMissing := func(table string) bool {
		return !slices.ContainsFunc(st.Model, func(t checkpoints.RawTensor) bool { return t.Name == table })
	}
	if !p.lacksTables || st != nil && len(st.Tree) > 0 && !slices.ContainsFunc(p.Tables, isMissing) {
		return nil
	}
	return p.reopen(ctx)
}
