// The functions of linux_children.c, without sigtimedwait and a parent-death signal. Pipes stand in for both.
#include "children.h"
#ifdef APUS_PORTABLE
#include "../CPlatform/portable.h"
#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <spawn.h>
#include <unistd.h>

// MARK: Signals

// The handler writes the number of each signal into it.
static int signal_pipe[2] = {-1, -1};

static void note_signal(int number) {
    int saved = errno;
    apus_write(signal_pipe[1], &(unsigned char){(unsigned char)number}, 1);
    errno = saved;
}

void apus_catch_parent_signals(void) {
    if (signal_pipe[0] < 0 && apus_open_pipe(signal_pipe, 0) != 0) return;
    apus_keep_exit_codes();
    struct sigaction action = {.sa_handler = note_signal, .sa_flags = SA_RESTART};
    sigemptyset(&action.sa_mask);
    // Children inherit an ignored signal, but not a handler.
    for (const int *number = apus_parent_signals; *number; number++)
        if (!apus_is_ignored(*number)) sigaction(*number, &action, NULL);
    sigset_t set = apus_signal_set(apus_parent_signals);
    pthread_sigmask(SIG_UNBLOCK, &set, NULL);
}

static _Bool is_in_foreground(void) {
    int terminal = open("/dev/tty", O_RDONLY | O_NONBLOCK | O_CLOEXEC);
    if (terminal < 0) return 0;
    _Bool is_in_front = tcgetpgrp(terminal) == getpgrp();
    close(terminal);
    return is_in_front;
}

struct apus_signal apus_next_signal(int64_t milliseconds) {
    struct pollfd waiting = {.fd = signal_pipe[0], .events = POLLIN};
    // Without the pipe, the caller must still notice the end of a child soon.
    int64_t longest = signal_pipe[0] < 0 ? 10 : INT_MAX;
    poll(&waiting, 1, (int)(milliseconds < 0 ? 0 : milliseconds < longest ? milliseconds : longest));
    unsigned char number;
    if (apus_read(signal_pipe[0], &number, 1) != 1) return (struct apus_signal){0};
    // The system does not say who sent a signal. The two that have keys count as typed if they could have been.
    _Bool is_typed = (number == SIGINT || number == SIGQUIT) && is_in_foreground();
    return (struct apus_signal){number, number == SIGCHLD, is_typed};
}

// MARK: Children

// Stands in `group` for the group of this process.
enum { OWN_GROUP = -1 };

// Starts a program with these standard streams; -1 keeps one. Its group is `group`, or a new one for 0.
static int spawn(
    const char *program, char *const arguments[], char *const environment[], const int streams[3], pid_t group) {
    posix_spawnattr_t attributes;
    posix_spawn_file_actions_t actions;
    int code = posix_spawnattr_init(&attributes);
    if (code) return -code;
    if ((code = posix_spawn_file_actions_init(&actions))) {
        posix_spawnattr_destroy(&attributes);
        return -code;
    }
    sigset_t none = apus_signal_set((const int[]){0}), defaults = apus_signal_set((const int[]){SIGPIPE, 0});
    posix_spawnattr_setsigmask(&attributes, &none);
    posix_spawnattr_setsigdefault(&attributes, &defaults);
    if (group != OWN_GROUP) posix_spawnattr_setpgroup(&attributes, group);
    posix_spawnattr_setflags(
        &attributes, POSIX_SPAWN_SETSIGMASK | POSIX_SPAWN_SETSIGDEF | (group != OWN_GROUP ? POSIX_SPAWN_SETPGROUP : 0));
    for (int stream = 0; stream < 3 && !code; stream++)
        if (streams[stream] >= 0) code = posix_spawn_file_actions_adddup2(&actions, streams[stream], stream);
    pid_t child;
    if (!code) code = posix_spawnp(&child, program, &actions, &attributes, arguments, environment);
    posix_spawn_file_actions_destroy(&actions);
    posix_spawnattr_destroy(&attributes);
    return code ? -code : child;
}

// Starts a shell that leads a new group, and kills that group when this process has ended. It learns of that from a
// pipe whose other end only this process has, and never closes. Returns the group.
static int start_guard(void) {
    int lifeline[2], nowhere = CHECKED(open("/dev/null", O_WRONLY | O_CLOEXEC));
    if (nowhere < 0) return nowhere;
    int result = apus_open_pipe(lifeline, 1);
    if (result == 0) {
        // A stopped member of a group that loses its parent gets the whole group a SIGHUP.
        char *const arguments[] = {"sh", "-c", "trap '' HUP; read -r line; kill -s KILL 0", NULL};
        // It gets no environment, because TMOUT would end its wait.
        result = spawn("/bin/sh", arguments, (char *const[]){NULL}, (const int[]){lifeline[0], nowhere, nowhere}, 0);
        close(lifeline[0]);
        if (result < 0) close(lifeline[1]);
    }
    close(nowhere);
    return result;
}

static int group_of_attendants(void) {
    static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
    static int group = -1;
    pthread_mutex_lock(&lock);
    if (group < 0) group = start_guard();
    int result = group;
    pthread_mutex_unlock(&lock);
    return result;
}

int apus_start(const char *program, char *const arguments[], int output, int errors, _Bool is_attendant) {
    apus_keep_exit_codes();
    const int streams[] = {-1, output, errors};
    if (!is_attendant) return spawn(program, arguments, apus_environment(), streams, OWN_GROUP);
    int group = group_of_attendants();
    return group < 0 ? group : spawn(program, arguments, apus_environment(), streams, group);
}

#endif
