# SPDX-License-Identifier: Apache-2.0
# A small client on plain gRPC, following docs/how-to/write-a-client.md. README.md shows how to generate the stubs.
#
# usage: ruby -I STUBS client.rb ADDRESS[,ADDRESS...] KEYSPACE add KEY AMOUNT
#        ruby -I STUBS client.rb ADDRESS[,ADDRESS...] KEYSPACE append KEY TEXT
require 'securerandom'
require 'google/protobuf/well_known_types'
require 'lightcone_services_pb'

PB = Lightcone::V1

# An error with the node's ErrorDetail, or without one.
class Failure < StandardError
  NEXT_ADDRESS = %w[UNAVAILABLE DEADLINE_EXCEEDED NOT_LEADER STALE_SHARD_MAP CLOCK_AHEAD NO_SPACE].freeze
  attr_reader :detail

  def self.of(error)
    standard = error.to_rpc_status&.details&.first&.unpack(PB::ErrorDetail)
    own = error.metadata['lightcone-error-bin']
    new(standard || (own && PB::ErrorDetail.decode(own)), error.details)
  end

  def initialize(detail, text = nil)
    super(detail ? "#{detail.status}: #{detail.message}" : text)
    @detail = detail
  end

  def spent? = detail&.status == 'CANCELLED' && !detail.txn_id.empty?
  def doubt? = detail.nil? || (%w[UNKNOWN_OUTCOME CANCELLED].include?(detail.status) && !spent?)
  def next_address? = doubt? || NEXT_ADDRESS.include?(detail.status)
  def again? = next_address? || %w[OVERLOADED ABORTED_RETRY].include?(detail.status)
end

class UnknownOutcome < StandardError; end

# One attempt at a transaction.
class Transaction
  attr_reader :home, :commit_sent

  def initialize(stub, deadline)
    @requests = Queue.new
    @call = stub.transact(Enumerator.produce { @requests.pop or raise StopIteration }, deadline:, return_op: true)
    @answers = @call.execute
  end

  def ask(**request)
    @commit_sent = request.key?(:commit)
    @requests << PB::TransactRequest.new(**request)
    answer = @answers.next
    answer.error ? raise(Failure, answer.error) : answer
  rescue GRPC::BadStatus => e
    raise Failure.of(e)
  rescue StopIteration
    raise Failure.new(nil, 'the node has ended the stream')
  end

  def get(key)
    row = ask(get: { keys: [key.b] }).rows.rows.first
    row.value if row.found
  end

  def put(key, value)
    @home ||= key.b
    ask(write: { mutations: [{ put: { key: key.b, value: value.b } }] })
  end

  def close
    @call.cancel
    @requests.close
  end
end

class Client
  OPTIONS = { 'grpc.max_receive_message_length' => 20 << 20, 'grpc.use_local_subchannel_pool' => 1 }.freeze

  def initialize(addresses, keyspace, timeout: 30)
    @addresses, @keyspace, @timeout, @hlc = addresses.dup, keyspace, timeout, 0
  end

  # Adds to a counter, once. Returns the commit's timestamp.
  def add(key, amount)
    request = PB::CommitRequest.new(keyspace: @keyspace, txn_id: new_txn_id, hlc: @hlc,
                                    mutations: [{ merge: { key: key.b, type: :MERGE_TYPE_COUNTER, amount: } }])
    doubt = false
    answer = repeat do |deadline|
      unary(:commit, request, deadline)
    rescue Failure => e
      doubt ||= e.doubt?
      raise
    end
    timestamp_of(answer)
  rescue Failure
    raise unless doubt

    timestamp_of(settle(request.txn_id, key.b))
  end

  # Runs the block and commits its writes, once. Returns the commit's timestamp.
  def transact
    first = { keyspace: @keyspace, txn_id: new_txn_id }
    answer = repeat do |deadline|
      txn = Transaction.new(stub, deadline)
      first[:begin] = txn.ask(begin: { **first, hlc: @hlc }).begun.begin
      yield txn
      txn.ask(commit: {}).committed
    rescue Failure => e
      raise unless txn.commit_sent && txn.home && e.doubt?

      move_on
      told = settle(first[:txn_id], txn.home)
      next told unless told.result == :COMMIT_RESULT_ABORTED

      first[:txn_id] = new_txn_id
      raise
    ensure
      txn&.close
    end
    timestamp_of(answer)
  end

  private

  def stub = @stub ||= PB::Data::Stub.new(@addresses.first, :this_channel_is_insecure, channel_args: OPTIONS.dup)
  def now = Process.clock_gettime(Process::CLOCK_MONOTONIC)

  def move_on
    @addresses.rotate!
    @stub = nil
  end

  def unary(method, request, deadline)
    stub.public_send(method, request, deadline:)
  rescue GRPC::BadStatus => e
    raise Failure.of(e)
  end

  # Retries the block with backoff and failover, passing it each attempt's deadline.
  def repeat
    finish, patience = now + @timeout, 3
    (0..).each do |count|
      began, used = now, stub
      return yield Time.now + patience
    rescue Failure => e
      pause = (e.detail&.retry_after_ms || 0) / 1000.0 + rand * [0.25, 0.002 * 2**count].min
      raise unless e.again? && now + pause < finish

      move_on if e.next_address? && used.equal?(@stub)
      patience *= 2 if now - began > patience * 0.8 # A node answers a little before the deadline.
      sleep pause
    end
  end

  # Starts with the time in milliseconds, because ascending IDs are cheaper to store.
  def new_txn_id = [Process.clock_gettime(Process::CLOCK_REALTIME, :millisecond)].pack('Q>')[2, 6] + "\x0C\x1D".b + SecureRandom.bytes(8)

  def settle(txn_id, key)
    request = PB::TxnStatusRequest.new(keyspace: @keyspace, txn_id:, key:, settle: true)
    repeat { |deadline| unary(:txn_status, request, deadline).tap { |told| raise Failure.new(nil, 'not decided yet') unless told.known } }
  rescue Failure => e
    raise UnknownOutcome, "transaction #{txn_id.unpack1('H*')} at #{key.inspect} may have been committed: #{e.message}"
  end

  def timestamp_of(outcome)
    raise "nothing was written: #{outcome.result}" unless outcome.result == :COMMIT_RESULT_COMMITTED

    @hlc = [@hlc, outcome.timestamp].max
    outcome.timestamp
  end
end

if $PROGRAM_NAME == __FILE__
  addresses, keyspace, job, key, argument = ARGV
  abort 'usage: client.rb ADDRESS[,ADDRESS...] KEYSPACE add|append KEY ARGUMENT' unless argument && %w[add append].include?(job)
  client = Client.new(addresses.split(','), keyspace)
  begin
    puts job == 'add' ? client.add(key, Integer(argument)) : client.transact { |txn| txn.put(key, (txn.get(key) || '') + argument.b) }
  rescue Failure, UnknownOutcome, RuntimeError => e
    abort e.message
  end
end
