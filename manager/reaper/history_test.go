package reaper

import (
	"testing"

	"skep/store"
	"skep/store/storetest"
)

func TestHistoryMatchesRebuild(t *testing.T) {
	t.Parallel()
	storetest.CheckView(t, func() store.View { return &history{} })
}
