// Makes a plain `swift test` run one test at a time. Many tests start nodes, count wake-ups or change the limits of
// the process, and Swift Testing has no trait that covers a whole package.

#include <stdlib.h>

__attribute__((constructor)) static void run_one_test_at_a_time(void) {
    setenv("SWT_EXPERIMENTAL_MAXIMUM_PARALLELIZATION_WIDTH", "1", 0);
}
