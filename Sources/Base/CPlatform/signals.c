// The calls about signals that are the same on every system.
#include "system.h"
#include <pthread.h>
#include <unistd.h>

sigset_t apus_signal_set(const int *numbers) {
    sigset_t set;
    sigemptyset(&set);
    for (; *numbers; numbers++) sigaddset(&set, *numbers);
    return set;
}

_Bool apus_is_ignored(int number) {
    struct sigaction action;
    return sigaction(number, NULL, &action) == 0 && action.sa_handler == SIG_IGN;
}

void apus_ignore_closed_pipes(void) { signal(SIGPIPE, SIG_IGN); }

// Linux's sendfile has no flag against SIGPIPE. A blocked one stays pending and does nothing.
void apus_block_signals_in_thread(void) {
    sigset_t set = apus_signal_set((const int[]){SIGPIPE, SIGTERM, SIGINT, SIGHUP, SIGUSR1, SIGUSR2, 0});
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

// MARK: Stopping

static sigset_t stop_signals(void) {
    return apus_signal_set((const int[]){SIGTERM, SIGINT, apus_is_ignored(SIGHUP) ? 0 : SIGHUP, 0});
}

void apus_catch_stop_signals(void) {
    sigset_t set = stop_signals();
    pthread_sigmask(SIG_BLOCK, &set, NULL);
    // macOS discards an ignored signal even while it is blocked, and a script's background job ignores SIGINT.
    if (apus_is_ignored(SIGINT)) signal(SIGINT, SIG_DFL);
    if (apus_is_ignored(SIGTERM)) signal(SIGTERM, SIG_DFL);
}

void apus_wait_for_stop(void) {
    sigset_t set = stop_signals();
    int number = 0;
    while (sigwait(&set, &number) != 0 || number == 0) {}
}

void apus_request_stop(void) { kill(getpid(), SIGTERM); }
