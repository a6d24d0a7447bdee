package main

import (
	"testing"

	"github.com/stretchr/testify/require"
)

func TestCheckerDetectsLostRepeatedOrMisplacedReplays(t *testing.T) {
	o := newOutcomes([]byte("v"))
	second := o.letter
	second.offset++
	moved := o.replay
	moved.partition++
	type faults struct{ lost, forbidden, misplaced int }
	for name, tc := range map[string]struct {
		copies, replayed []arrived
		want             faults
	}{
		"a delivery needs none":   {[]arrived{o.delivery}, nil, faults{}},
		"two dead letters merged": {[]arrived{o.letter, second}, []arrived{o.replay}, faults{}},
		"not replayed":            {[]arrived{o.letter}, nil, faults{lost: 1}},
		"one dead letter twice":   {[]arrived{o.letter, second}, []arrived{o.replay, o.replay}, faults{forbidden: 1}},
		"never dead-lettered":     {[]arrived{o.delivery}, []arrived{o.replay}, faults{forbidden: 1}},
		"another partition":       {[]arrived{o.letter}, []arrived{moved}, faults{misplaced: 1}},
	} {
		var v Result
		v.checkReplay(1, o.source, tc.copies, tc.replayed)
		require.Equal(t, tc.want, faults{v.Lost, v.Forbidden, v.Misplaced}, name)
		require.Equal(t, tc.want == faults{}, v.Kept(), name)
	}
}
