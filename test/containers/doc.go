// Package containers tests the image, deploy/compose.yaml, the commands of docs/start/install.md and the
// test kits of docs/guides/testing.md in Docker. The image runs with a read-only root and no capabilities,
// except in the kits. run.sh prepares the engine and the images; without it the tests are skipped.
//
// It is a separate module, because the container library has far more dependencies than the scheduler.
package containers
