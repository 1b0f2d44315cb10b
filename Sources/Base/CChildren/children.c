// The calls about children that are the same on every system.
#include "children.h"
#include <sys/wait.h>

const int apus_parent_signals[] = {SIGCHLD, SIGINT, SIGTERM, SIGHUP, SIGQUIT, 0};

void apus_keep_exit_codes(void) {
    if (apus_is_ignored(SIGCHLD)) signal(SIGCHLD, SIG_DFL);
}

void apus_signal_child(int child, int number) { kill(child, number); }
void apus_kill_child(int child) { kill(child, SIGKILL); }

int apus_reap_child(int child, _Bool waits) {
    int status;
    if (waitpid(child, &status, waits ? 0 : WNOHANG) != child) return -1;
    return WIFSIGNALED(status) ? 128 + WTERMSIG(status) : WEXITSTATUS(status);
}
