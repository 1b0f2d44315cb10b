// The calls about children that only Linux has. portable_children.c has the same functions.
#include "children.h"
#ifndef APUS_PORTABLE
#include <pthread.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

void apus_catch_parent_signals(void) {
    sigset_t set = apus_signal_set(apus_parent_signals);
    pthread_sigmask(SIG_BLOCK, &set, NULL);
}

struct apus_signal apus_next_signal(int64_t milliseconds) {
    sigset_t set = apus_signal_set(apus_parent_signals);
    struct timespec time = {.tv_sec = milliseconds / 1000, .tv_nsec = milliseconds % 1000 * 1000000};
    siginfo_t information;
    int number = sigtimedwait(&set, &information, &time);
    if (number <= 0) return (struct apus_signal){0};
    return (struct apus_signal){number, number == SIGCHLD, information.si_code == SI_KERNEL};
}

int apus_start(const char *program, char *const arguments[], int output, int errors, _Bool is_attendant) {
    apus_keep_exit_codes();
    // The child has this process's memory until it becomes the program, so it can leave its errno here.
    volatile int failure = 0;
    pid_t child = vfork();
    if (child == 0) {
        sigset_t none;
        sigemptyset(&none);
        signal(SIGPIPE, SIG_DFL);
        if (is_attendant) {
            setpgid(0, 0);
            prctl(PR_SET_PDEATHSIG, SIGKILL);
        }
        if (output >= 0) dup2(output, STDOUT_FILENO);
        if (errors >= 0) dup2(errors, STDERR_FILENO);
        sigprocmask(SIG_SETMASK, &none, NULL);
        execvp(program, arguments);
        failure = errno;
        _exit(127);
    }
    if (child < 0) return -errno;
    if (failure == 0) return child;
    waitpid(child, NULL, 0);
    return -failure;
}

#endif
