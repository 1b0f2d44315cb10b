// Where the store calls its key indexes. No index is written yet, so there is nothing to do.

extension LogStore {
    func maintainKeyIndexes() {}
}

extension TopicCore {
    func removeKeyIndexes() {}
}
