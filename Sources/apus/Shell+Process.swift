internal import ApusPrimitives
internal import Glibc

extension Shell {
    /// The streams, terminal and environment of this process.
    static func ofProcess(_ stop: StopRequest) -> Shell {
        func variable(_ name: String) -> String? {
            PosixProcess.variable(name).flatMap { $0.isEmpty ? nil : $0 }
        }
        let folder = variable("XDG_CONFIG_HOME") ?? variable("HOME").map { $0 + "/.config" }
        var shell = Shell(
            files: PosixFileSystem(), input: Input(.standardInput),
            output: Output(.stream(.output)), errors: Output(.stream(.error)),
            workingDirectory: PosixProcess.workingDirectory() ?? ".",
            bootstrapServers: variable(ClusterOptions.variable), stop: stop,
            profile: folder.map { $0 + "/apus/client.properties" }, isLocked: hasLock)
        shell.variables = PosixProcess.variables()
        shell.output.usesEscapes =
            isatty(STDOUT_FILENO) == 1 && variable("NO_COLOR") == nil && variable("TERM") != "dumb"
        if isatty(STDIN_FILENO) == 1 { shell.ask = askTerminal }
        return shell
    }

    private static func askTerminal(_ question: String, hidesAnswer: Bool) -> String? {
        // Safe: these calls do not keep the pointers they get.
        var before = termios()
        guard unsafe tcgetattr(STDIN_FILENO, &before) == 0 else { return nil }
        var mode = before
        if hidesAnswer { mode.c_lflag = mode.c_lflag & ~tcflag_t(ECHO) | tcflag_t(ECHONL) }
        guard unsafe tcsetattr(STDIN_FILENO, TCSANOW, &mode) == 0 else { return nil }
        defer { unsafe tcsetattr(STDIN_FILENO, TCSANOW, &before) }
        PosixProcess.write(question, to: .error)
        return readLine()
    }

    /// Only asks: taking the lock, however briefly, could keep a broker from starting.
    private static func hasLock(_ path: String) -> Bool {
        // Safe: these calls do not keep the pointers they get.
        let descriptor = unsafe open(path, O_RDONLY | O_CLOEXEC)
        guard descriptor >= 0 else { return false }
        defer { close(descriptor) }
        var lock = flock()
        lock.l_type = Int16(F_WRLCK)
        return unsafe fcntl(descriptor, F_GETLK, &lock) == 0 && lock.l_type != Int16(F_UNLCK)
    }
}
