internal import CApusPlatform

extension PosixProcess {
    /// Bytes of memory that this process may take: what the machine has, or less where its control group
    /// (a container's, a service's) or the limit of its addresses (`ulimit -v`) allows less.
    public static func memoryLimit() -> Int {
        let own = Int(min(apus_machine_memory(), apus_address_limit()))
        return min(own, ControlGroup.memoryLimit(PosixFileSystem()) ?? .max)
    }

    /// Keeps malloc to a few arenas. Each takes 64 MiB of addresses, which may be short. With only one,
    /// event loops wait for background threads.
    /// Once, before there are other threads.
    public static func boundArenas() {
        let affordable = max(Int(apus_address_limit()) / (160 << 20), 1)
        apus_bound_arenas(CInt(clamping: min(processorCount + 2, affordable)))
    }

    /// Where `memory` bytes are few, large blocks go back to the system when they are freed. Else
    /// malloc keeps blocks of up to 32 MiB in its heap, and the holes that they leave add up.
    public static func keepHeapSmall(within memory: Int) {
        let large = max(memory / 128, 2 << 20)
        if large < 32 << 20 { apus_map_large_blocks(CInt(large)) }
    }
}

extension ByteWriter {
    /// For `count` bytes that are all about to be written. Megabytes get huge pages, because a fault for
    /// each small page costs several times as much as filling it.
    package init(expecting count: Int) {
        let hugePage = 2 << 20
        guard count >= hugePage else {
            self.init(capacity: count)
            return
        }
        self.init(capacity: 0)
        storage = ByteStorage(capacity: count, alignment: hugePage)
        unsafe apus_prefer_huge_pages(storage.base, count / hugePage * hugePage)
    }
}

extension FileSystem {
    /// The text of a file of the kernel's, which has no size and comes whole in one read; at most 16 KiB
    /// of it. nil where there is none.
    public func systemFile(_ path: String) -> String? {
        let storage = ByteStorage(capacity: 16 << 10)
        let whole = unsafe storage.unsafeMutable
        guard let file = try? open(path, .read),
            let count = unsafe try? file.read(into: whole, at: 0), count > 0
        else { return nil }
        return storage.bytes(0..<count).text
    }
}
