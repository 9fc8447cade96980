// SPDX-License-Identifier: Apache-2.0
// The project's only C++. It adapts storage/cipher to RocksDB's interfaces, and decides nothing.
extern "C" {
#include "storage/engine/rocksdb_env.h"
}

#include <rocksdb/env_encryption.h>
#include <rocksdb/options.h>

namespace {

using rocksdb::Status;

class Stream final : public rocksdb::BlockAccessCipherStream {
  public:
    explicit Stream(cipher_stream *stream) : stream_(stream, cipher_stream_destroy) {
    }
    Status Encrypt(uint64_t offset, char *data, size_t size) override {
        cipher_stream_apply(stream_.get(), offset, reinterpret_cast<uint8_t *>(data), size);
        return Status::OK();
    }
    Status Decrypt(uint64_t offset, char *data, size_t size) override {
        return Encrypt(offset, data, size);
    }

  private:
    // Only the default Encrypt and Decrypt use these, with one call per block.
    size_t BlockSize() override {
        return 1;
    }
    void AllocateScratch(std::string &) override {
    }
    Status EncryptBlock(uint64_t index, char *data, char *) override {
        return Encrypt(index, data, 1);
    }
    Status DecryptBlock(uint64_t index, char *data, char *) override {
        return Decrypt(index, data, 1);
    }

    std::unique_ptr<cipher_stream, void (*)(cipher_stream *)> stream_;
};

class Provider final : public rocksdb::EncryptionProvider {
  public:
    explicit Provider(const cipher *key) : cipher_(key) {
    }
    const char *Name() const override {
        return "LightconeCipher";
    }
    size_t GetPrefixLength() const override {
        return CIPHER_HEADER_SIZE;
    }
    Status CreateNewPrefix(const std::string &, char *prefix, size_t) const override {
        cipher_header_generate(reinterpret_cast<uint8_t *>(prefix));
        return Status::OK();
    }
    Status AddCipher(const std::string &, const char *, size_t, bool) override {
        return Status::NotSupported();
    }
    Status CreateCipherStream(const std::string &path, const rocksdb::EnvOptions &,
                              rocksdb::Slice &prefix,
                              std::unique_ptr<rocksdb::BlockAccessCipherStream> *out) override {
        const auto *header = reinterpret_cast<const uint8_t *>(prefix.data());
        cipher_stream *stream = cipher_stream_create(cipher_, header, prefix.size());
        if (stream == nullptr) { return Status::Corruption("bad encryption header", path); }
        *out = std::make_unique<Stream>(stream);
        return Status::OK();
    }

  private:
    const cipher *cipher_;
};

class Files final : public rocksdb::FileSystemWrapper {
  public:
    explicit Files(const cipher *key)
        : FileSystemWrapper(rocksdb::NewEncryptedFS(Default(), std::make_shared<Provider>(key))) {
    }
    const char *Name() const override {
        return "LightconeFiles";
    }
    // RocksDB's own aborts or underflows if a file ends inside its header.
    rocksdb::IOStatus GetFileSize(const std::string &path, const rocksdb::IOOptions &options,
                                  uint64_t *size, rocksdb::IODebugContext *debug) override {
        rocksdb::IOStatus status = Default()->GetFileSize(path, options, size, debug);
        if (status.ok()) { *size -= std::min<uint64_t>(*size, CIPHER_HEADER_SIZE); }
        return status;
    }
};

class NoLog final : public rocksdb::Logger {
  public:
    using Logger::Logv;
    void Logv(const char *, va_list) override {
    }
};

}  // namespace

struct rocksdb_env {
    std::unique_ptr<rocksdb::Env> env;
};

rocksdb_env *rocksdb_env__install(rocksdb_options_t *options, const cipher *cipher) {
    // The C API's handle is a struct whose only member is the options.
    auto *real = reinterpret_cast<rocksdb::Options *>(options);
    auto *self = new rocksdb_env{rocksdb::NewCompositeEnv(std::make_shared<Files>(cipher))};
    real->env = self->env.get();
    real->info_log = std::make_shared<NoLog>();
    return self;
}

void rocksdb_env__destroy(rocksdb_env *self) {
    delete self;
}
