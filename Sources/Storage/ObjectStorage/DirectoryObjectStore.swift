package import ApusPrimitives

/// An `ObjectStore` in a directory, such as a second disk or a network file system. Each object is a
/// file, and its key is the path.
///
/// An object is written under a temporary name, synced and renamed, so a crash never leaves a part of
/// it. A listing removes the temporary files that have been left for a day.
///
/// A volume that ignores case or Unicode normal forms cannot hold two keys that differ only in those. There `put`
/// refuses the second spelling, `delete` leaves the first alone, and `get` finds the object under both.
public final class DirectoryObjectStore: ObjectStore {
    private let root: String
    private let world: World
    private let pageEntries: Int

    private static let temporarySuffix = ".apus-upload"
    private static let temporaryMilliseconds: Int64 = 86_400_000

    /// A store in the directory, which the first `put` creates if it is missing. A relative path starts
    /// from the working directory as it is now.
    public convenience init(_ path: String) {
        let start = path.hasPrefix("/") ? nil : PosixProcess.workingDirectory()
        self.init(
            start.map { $0 + "/" + path } ?? path,
            world: .posix(log: StandardErrorLog(minimum: .error)))
    }

    package init(_ path: String, world: World, pageEntries: Int = 1000) {
        root = path
        self.world = world
        self.pageEntries = max(pageEntries, 1)
    }

    /// `file://` and the directory.
    public var location: String { "file://" + root.printable }

    /// See `ObjectStore`.
    public func put(_ key: String, _ data: ObjectData, then: @escaping Completion<Void>) {
        let finish: Completion<String?> = { [location] result in
            guard case .success(let other?) = result else { return then(result.map { _ in }) }
            let reason =
                "cannot write \(key.printable) in \(location): the volume ignores case or Unicode "
                + "normal forms, and has \(other.printable) already"
            then(.failure(ObjectStoreError(.refused, reason)))
        }
        run("write", key, finish) { () throws(FileError) -> String? in
            if let other = try self.otherSpelling(of: key) { return other }
            do throws(FileError) {
                try self.write(data, to: key)
            } catch {
                // A deletion may have removed the directory while it was empty.
                guard error.isMissing else { throw error }
                try self.write(data, to: key)
            }
            return nil
        }
    }

    /// See `ObjectStore`.
    public func get(_ key: String, range: Range<Int>, then: @escaping Completion<ObjectData>) {
        run("read", key, mayBeMissing: true, then) { () throws(FileError) in
            let file = try self.world.files.open(self.root + "/" + key, .read)
            let part = range.clamped(to: 0..<(try file.size()))
            return ObjectData(bytes: try file.read(count: part.count, at: part.lowerBound))
        }
    }

    /// See `ObjectStore`.
    public func list(
        prefix: String, isShallow: Bool, after token: String?,
        then: @escaping Completion<ObjectPage>
    ) {
        // The prefix may end within a name, or with a slash.
        let directory = Array(prefix.keyParts.dropLast())
        let key = directory.isEmpty ? nil : directory.joined(separator: "/")
        run("list", key, then) { () throws(FileError) in
            var page = ObjectPage(entries: [])
            let last = token?.keyParts.map(\.exact) ?? []
            try self.collect(in: directory, prefix: prefix, isShallow, after: last, into: &page)
            return page
        }
    }

    /// See `ObjectStore`.
    public func delete(_ key: String, then: @escaping Completion<Void>) {
        run("delete", key, then) { () throws(FileError) in
            let files = self.world.files
            guard try self.otherSpelling(of: key) == nil else { return }
            do throws(FileError) { try files.remove(self.root + "/" + key) } catch {
                if error.isMissing { return }
                throw error
            }
            for directory in self.directories(of: key) {
                // This fails unless the directory is empty.
                if directory != self.root, (try? files.removeDirectory(directory)) != nil {
                    continue
                }
                do throws(FileError) { return try files.synchronizeDirectory(directory) } catch {
                    guard error.isMissing else { throw error }
                }
            }
        }
    }

    private func run<Success>(
        _ verb: String, _ key: String?, mayBeMissing: Bool = false,
        _ then: @escaping Completion<Success>,
        _ work: @escaping @Sendable () throws(FileError) -> Success
    ) {
        let action = "cannot \(verb) \(key?.printable ?? "the objects") in \(location)"
        if let key, !key.isObjectKey || key.hasSuffix(Self.temporarySuffix) {
            return then(.failure(ObjectStoreError(.refused, "\(action): it is not a valid key")))
        }
        let isTaken = world.background.submit(to: .objects) {
            do throws(FileError) {
                then(.success(try work()))
            } catch {
                if mayBeMissing, error.isMissing, let key {
                    return then(.failure(.missing(key, in: self.location)))
                }
                let mayPass = error.isUnreadable || error.isOutOfDescriptors || error.isMissing
                let reason = "\(action): \(error.description.printable)"
                then(.failure(ObjectStoreError(mayPass ? .unavailable : .refused, reason)))
            }
        }
        if isTaken { return }
        then(.failure(ObjectStoreError(.unavailable, "\(action): too many calls are waiting")))
    }

    /// From the one that holds the key's file up to the root.
    private func directories(of key: String) -> [String] {
        let parts = key.keyParts
        return parts.indices.reversed().map { ([root] + parts[..<$0]).joined(separator: "/") }
    }

    /// The stored key or folder that the volume takes for this key or one of its folders, although it is spelt
    /// differently.
    private func otherSpelling(of key: String) throws(FileError) -> String? {
        let (files, parts) = (world.files, key.keyParts)
        for (index, name) in parts.enumerated() {
            let directory = ([root] + parts[..<index]).joined(separator: "/")
            if let other = try files.otherSpelling(of: name, in: directory) {
                return (parts[..<index] + [other]).joined(separator: "/")
            }
        }
        return nil
    }

    private func write(_ data: ObjectData, to key: String) throws(FileError) {
        let (files, directories) = (world.files, directories(of: key))
        if try files.attributes(root) == nil {
            try files.createDirectoryDurably(root)
        } else {
            try files.synchronizeName(ofExisting: root)
        }
        try files.createDirectory(directories[0])
        let temporary = "\(directories[0])/\(UUID128.random(world.random))\(Self.temporarySuffix)"
        do throws(FileError) {
            let file = try files.open(temporary, .replace)
            var position = 0
            for chunk in data.chunks where !chunk.isEmpty {
                try file.write(chunk, at: position)
                position += chunk.count
            }
            try file.synchronize()
            try files.rename(temporary, to: root + "/" + key)
        } catch {
            try? files.remove(temporary)
            throw error
        }
        // All of them, because whoever created one may not have synced it yet.
        for directory in directories { try files.synchronizeDirectory(directory) }
    }

    /// Walks the tree in the order of its names, until the page is full. A key's length bounds the depth.
    private func collect(
        in directory: [String], prefix: String, _ isShallow: Bool, after last: [ExactString],
        into page: inout ObjectPage
    ) throws(FileError) {
        let path = ([root] + directory).joined(separator: "/")
        let names: [String]
        do throws(FileError) { names = try world.files.list(path).sortedByBytes() } catch {
            if error.isMissing { return }
            throw error
        }
        // An ext4 volume has `lost+found` at its top, which only its owner may read.
        for name in names where page.next == nil && name != "lost+found" {
            let parts = directory + [name]
            let (key, place) = (parts.joined(separator: "/"), parts.map(\.exact))
            guard key.exact.hasPrefix(prefix), key.isObjectKey,
                !place.lexicographicallyPrecedes(last.prefix(place.count)), place != last,
                let found = try world.files.attributes(path + "/" + name)
            else { continue }
            if found.kind == .directory, isShallow {
                page.folders.append(key + "/")
            } else if found.kind == .directory {
                try collect(in: parts, prefix: prefix, isShallow, after: last, into: &page)
                continue
            } else if name.hasSuffix(Self.temporarySuffix) {
                let oldest = world.clock.wall().rawValue - Self.temporaryMilliseconds
                if found.modified.rawValue < oldest { try? world.files.remove(path + "/" + name) }
            } else if found.kind == .file {
                page.entries.append(
                    ObjectPage.Entry(key: key, size: found.size, modified: found.modified.rawValue))
            }
            if page.entries.count + page.folders.count == pageEntries { page.next = key }
        }
    }
}
