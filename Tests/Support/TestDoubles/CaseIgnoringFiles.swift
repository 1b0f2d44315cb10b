package import ApusPrimitives
package import Synchronization

/// The machine's files, as on a volume of macOS or Windows that is mounted two levels below the root: case and
/// Unicode normal forms are ignored, and a name keeps the spelling with which it was created.
package final class CaseIgnoringFiles: FileFaults {
    /// Case is ignored only in paths that contain this; nowhere if it is nil.
    package let mountPoint: Mutex<String?>
    private let inner = PosixFileSystem()

    package init(volume: String? = "/") { mountPoint = Mutex(volume) }

    private func stored(_ path: String) -> String {
        guard let volume = mountPoint.withLock({ $0 }), path.contains(volume) else { return path }
        return path.split(separator: "/").enumerated().reduce("") { above, step in
            let name = String(step.element)
            let names = step.offset < 2 ? [] : (try? inner.list(above)) ?? []
            return above + "/" + (names.first { $0.lowercased() == name.lowercased() } ?? name)
        }
    }

    package func locate(_ path: String) -> (disk: any FileSystem, path: String) {
        (inner, stored(path))
    }
}
