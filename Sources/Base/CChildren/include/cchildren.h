// Child processes, and the signals that their parent waits for. The rules of cplatform.h apply.
#ifndef APUS_CCHILDREN_H
#define APUS_CCHILDREN_H

#include <stdint.h>

// MARK: Signals

struct apus_signal {
    // 0 if none came.
    int number;
    _Bool is_about_child;
    // Whether each process in the terminal's foreground got it.
    _Bool is_from_terminal;
};

// Keeps SIGCHLD, SIGINT, SIGTERM, SIGHUP and SIGQUIT for apus_next_signal. Call it before there are other threads.
void apus_catch_parent_signals(void);
struct apus_signal apus_next_signal(int64_t milliseconds);

// MARK: Children

// Starts a program, which is looked for as a shell does, with this process's environment, no signal blocked,
// and the default action for SIGPIPE. Its output and errors go to these descriptors; -1 leaves them where ours go.
// Returns its id.
//
// An attendant gets no signal from the terminal. It is killed when this process ends, and may be killed when the
// calling thread does.
int apus_start(const char *program, char *const arguments[], int output, int errors, _Bool is_attendant);

void apus_signal_child(int child, int number);
void apus_kill_child(int child);

// The child's exit code, or 128 and the number of the signal that ended it. Negative while it runs.
int apus_reap_child(int child, _Bool waits);

#endif
