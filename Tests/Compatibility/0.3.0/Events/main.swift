import ApusEvents

let store = try LogStore.inMemory()
try await tour(store.log)
try await matchRefunds(store.log)
try store.close()
