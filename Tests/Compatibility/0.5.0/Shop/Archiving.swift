import LogCore

// The code of docs/library/store-archives.md. The shop itself does not run it.

func openArchived() throws -> LogStore {
    var options = LogStore.Options()
    options.archive = ArchiveSettings(DirectoryObjectStore("/mnt/archive/shop"))
    let store = try LogStore.open("shop-data", options: options)
    return store
}

func reportLag(_ store: LogStore) {
    if let status = store.archiveStatus, status.lag > .seconds(60) {
        print(status.pendingRecords, "records are not archived:", status.problem ?? "slow")
    }
}

func restoreShop() throws {
    let archive = ArchiveSettings(DirectoryObjectStore("/mnt/archive/shop"))
    let summary = try LogStore.restore(from: archive, to: "shop-data")
    print("restored", summary.copiedBytes, "bytes as of", summary.time)
}

func keepRecent(_ options: inout LogStore.Options) {
    options.archive?.localBytes = 1 << 30
}
