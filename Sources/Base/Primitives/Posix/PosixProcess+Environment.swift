internal import CApusPlatform

extension PosixProcess {
    /// The environment variables. Call it before there are other threads.
    package static func variables() -> [String: String] {
        var variables: [String: String] = [:]
        // Safe: the list ends with a null pointer, and the process has no other thread yet.
        guard var place = unsafe apus_environment() else { return variables }
        while let entry = unsafe place.pointee {
            let text = unsafe String(cString: entry).utf8
            let name = text.prefix { $0 != UInt8(ascii: "=") }
            variables[String(decoding: name, as: UTF8.self)] = String(
                decoding: text.dropFirst(name.count + 1), as: UTF8.self)
            unsafe place += 1
        }
        return variables
    }

    /// Overwrites an argument of the command line with zeros, except for its first `kept` bytes.
    /// `CommandLine.arguments` is a copy, and does not change.
    package static func eraseArgument(_ index: Int, keeping kept: Int) {
        // Safe: it writes within the argument's own bytes.
        guard let text = unsafe CommandLine.unsafeArgv[index] else { return }
        let count = (0...).prefix { unsafe text[$0] != 0 }.count - kept
        if count > 0 { unsafe (text + kept).update(repeating: 0, count: count) }
    }

    /// Whether the file or directory exists, and this process may not read and write it.
    package static func isDenied(_ path: String) -> Bool {
        unsafe apus_check_access(path) == -EACCES
    }

    /// The effective user and group, as `chown` takes them.
    package static var userAndGroup: String { "\(apus_user()):\(apus_group())" }

    /// Ends the process without running exit handlers, which other threads could trip over.
    package static func exitImmediately(_ code: Int32) -> Never { apus_exit_immediately(code) }

    /// A variable of the environment; nil where it is not set.
    public static func variable(_ name: String) -> String? {
        unsafe apus_variable(name).map { unsafe String(cString: $0) }
    }

    /// Sets a variable for this process and those that it starts. Called while it has one thread.
    public static func setVariable(_ name: String, to value: String) {
        unsafe apus_set_variable(name, value)
    }

    /// The directory of this program's own file; nil where it cannot be told.
    public static func programDirectory() -> String? {
        guard let path = unsafe String(taking: apus_program_path()) else { return nil }
        return "/" + path.split(separator: "/").dropLast().joined(separator: "/")
    }
}
