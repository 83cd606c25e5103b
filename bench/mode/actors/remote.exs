# Measures calls between processes of two Erlang nodes: for each line that it reads, prints the median of single calls in
# microseconds, and the calls per second with 100 in flight.

defmodule Counter do
  use GenServer
  def init(n), do: {:ok, n}
  def handle_call({:add, by}, _, n), do: {:reply, n + by, n + by}
end

[role, cookie] = System.argv()
name = fn role -> :"troupe-bench-#{role}-#{cookie}@127.0.0.1" end
{_, 0} = System.cmd("epmd", ["-daemon"])
{:ok, _} = Node.start(name.(role), :longnames)
Node.set_cookie(String.to_atom(cookie))

if role == "far" do
  {:ok, _} = GenServer.start_link(Counter, 0, name: :counter)
  IO.puts("ready")
  IO.read(:stdio, :line)
else
  elixir = System.find_executable("elixir")
  far = Port.open({:spawn_executable, elixir}, [:binary, args: [__ENV__.file, "far", cookie]])
  receive do: ({^far, {:data, _}} -> true = Node.connect(name.("far")))
  one = {:counter, name.("far")}

  for _ <- IO.stream(:stdio, :line) do
    times =
      for _ <- 1..10_000 do
        began = System.monotonic_time(:nanosecond)
        GenServer.call(one, {:add, 1})
        System.monotonic_time(:nanosecond) - began
      end

    calls = fn -> for _ <- 1..1000, do: GenServer.call(one, {:add, 1}, :infinity) end
    {time, _} = :timer.tc(fn -> Task.await_many(for(_ <- 1..100, do: Task.async(calls)), :infinity) end)
    IO.puts("#{Enum.at(Enum.sort(times), 5000) / 1000} #{100_000 * 1_000_000 / time}")
  end
end
