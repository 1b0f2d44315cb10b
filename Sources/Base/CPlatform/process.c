#define _GNU_SOURCE
#include "cplatform.h"
#include <errno.h>
#include <signal.h>
#include <sys/auxv.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <unistd.h>

int apus_start(const char *program, char *const arguments[], int output, int errors, int is_attendant) {
    // The child has this process' memory until it becomes the program, so it can leave its errno here.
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
    if (child > 0 && failure != 0) {
        waitpid(child, NULL, 0);
        errno = failure;
        return -1;
    }
    return child;
}

const char *apus_program_path(void) { return (const char *)getauxval(AT_EXECFN); }

int apus_is_ignored(int number) {
    struct sigaction action;
    return sigaction(number, NULL, &action) == 0 && action.sa_handler == SIG_IGN;
}
