# Measures processes of Erlang/OTP: reads lines such as "call:1000", and prints what an operation costs.

defmodule Counter do
  use GenServer
  def init(_), do: {:ok, %{n: 0}}
  def handle_call({:add, %{by: by}}, _, state), do: {:reply, %{n: state.n + by}, %{state | n: state.n + by}}
  def handle_cast({:add, %{by: by}}, state), do: {:noreply, %{state | n: state.n + by}}
end

defmodule Node1 do
  use GenServer
  def init(_), do: {:ok, nil}
  def handle_info({:next, next}, _), do: {:noreply, next}

  def handle_info({%{left: 0}, done}, next) do
    send(done, :done)
    {:noreply, next}
  end

  def handle_info({%{left: left}, done}, next) do
    send(next, {%{left: left - 1}, done})
    {:noreply, next}
  end
end

defmodule Bench do
  @batch 1_000
  @ring 1_000

  def call(count, one, _) do
    for _ <- 1..count, do: GenServer.call(one, {:add, %{by: 1}})
    []
  end

  def cast(count, one, _) do
    for _ <- 1..div(count, @batch) do
      for _ <- 1..@batch, do: GenServer.cast(one, {:add, %{by: 1}})
      GenServer.call(one, {:add, %{by: 1}}, :infinity)
    end

    []
  end

  def hop(count, _, _), do: around(count, fn -> elem(GenServer.start(Node1, nil), 1) end)
  def process_hop(count, _, _), do: around(count, fn -> spawn(fn -> pass(nil) end) end)

  def spawn_all(count, _, _), do: for(_ <- 1..count, do: elem(GenServer.start(Counter, nil), 1))

  def supervised(count, _, supervisor) do
    child = %{id: Counter, start: {GenServer, :start_link, [Counter, nil]}, restart: :temporary}
    for _ <- 1..count, do: elem(DynamicSupervisor.start_child(supervisor, child), 1)
  end

  def idle_bytes(count) do
    before = :erlang.memory(:total)
    processes = spawn_all(count, nil, nil)
    bytes = (:erlang.memory(:total) - before) / count
    for process <- processes, do: Process.exit(process, :kill)
    bytes
  end

  defp around(count, start) do
    ring = for _ <- 1..@ring, do: start.()
    for {one, next} <- Enum.zip(ring, tl(ring) ++ [hd(ring)]), do: send(one, {:next, next})
    send(hd(ring), {%{left: count}, self()})
    receive do: (:done -> ring)
  end

  defp pass(next) do
    receive do
      {:next, next} -> pass(next)
      {%{left: 0}, done} -> send(done, :done) && pass(next)
      {%{left: left}, done} -> send(next, {%{left: left - 1}, done}) && pass(next)
    end
  end
end

workloads = %{
  "call" => &Bench.call/3,
  "cast" => &Bench.cast/3,
  "hop" => &Bench.hop/3,
  "process hop" => &Bench.process_hop/3,
  "spawn" => &Bench.spawn_all/3,
  "supervised start" => &Bench.supervised/3
}

{:ok, one} = GenServer.start_link(Counter, nil)
{:ok, supervisor} = DynamicSupervisor.start_link(strategy: :one_for_one)

for line <- IO.stream(:stdio, :line) do
  [name, count] = line |> String.trim() |> String.split(":")
  count = String.to_integer(count)

  if name == "idle bytes" do
    IO.puts(Bench.idle_bytes(count))
  else
    :erlang.statistics(:runtime)
    processes = workloads[name].(count, one, supervisor)
    {_, milliseconds} = :erlang.statistics(:runtime)
    IO.puts(milliseconds * 1_000_000 / count)
    for process <- processes, do: Process.exit(process, :kill)
  end
end
